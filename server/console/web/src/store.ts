// The object store's card, for the whole cluster or for one stream. It is empty without a store.
import { call, type Session } from "./api";
import { type Child, h, update } from "./dom";
import { ago, bytes, duration, instant, number, plural } from "./format";
import { type Page, poll } from "./live";
import { figure, table, tag } from "./parts";

const POLL_MS = 15000; // each request queries all nodes
const HOUR_MS = 3600000;
const POINTS_SHOWN = 5;
const POINTS_POLL_MS = 60000; // each request lists the store

interface StoredBytes {
	local_bytes: number;
	stored_bytes: number;
}

interface Damage {
	object: string;
	problem: string;
	stream: string;
	shard: number;
	from_offset: number;
	to_offset: number;
	repaired: boolean;
}

interface Verification {
	ended_ms: number;
	bytes: number;
	total_bytes: number;
	damaged: number;
	repaired: number;
	damage: Damage[];
	error: string;
}

interface RestorePoint {
	time_ms: number;
	complete: boolean;
	reason: string;
}

interface Backup {
	recovery_ms: number;
	error: string;
	restoring_shards: number;
	recovery_window_hours: number;
	oldest_point_ms: number;
	points: RestorePoint[];
}

interface StoreReply extends StoredBytes {
	state: "NONE" | "ACTIVE" | "PAUSED" | "FENCED";
	url: string;
	local_hours: number;
	fenced: string;
	error: string;
	tombstones: number;
	replaced: boolean;
	read_only: boolean;
	backup?: Backup | null;
	verification?: Verification | null;
	last_verification?: Verification | null;
	nodes: {
		id: number;
		short_of_space: boolean;
		error: string;
		damage: Damage[];
	}[];
	streams: (StoredBytes & { name: string; excluded: boolean })[];
}

const stateKinds = {
	NONE: "",
	ACTIVE: "good",
	PAUSED: "warn",
	FENCED: "bad",
} as const;

function listProblems(store: StoreReply): string[] {
	const latest = store.verification;
	return [
		store.replaced
			? "A restore has replaced this cluster, so it refuses puts."
			: "",
		store.read_only ? "This cluster is a test restore, and only reads the store." : "",
		latest?.error
			? `The latest verification did not finish: ${latest.error}`
			: "",
		latest && !latest.ended_ms
			? `A verification is running: ${bytes(latest.bytes)} of ${bytes(latest.total_bytes)}.`
			: "",
		store.fenced && `Nothing is uploaded or deleted, because ${store.fenced}.`,
		store.error && `Error: ${store.error}`,
		store.backup?.error
			? `The last backup was incomplete: ${store.backup.error}`
			: "",
		store.backup?.restoring_shards
			? `${number(store.backup.restoring_shards)} shards are being restored.`
			: "",
		...store.nodes.flatMap((n) => [
			n.short_of_space
				? `Node ${n.id} is short of disk space, so it removes its copies of uploaded records early.`
				: "",
			n.error && `Node ${n.id}: ${n.error}`,
		]),
	].filter((text) => text !== "");
}

function describeBackup(store: StoreReply): string {
	if (!store.backup) return "no backup";
	const point = store.backup.recovery_ms;
	return point
		? `${duration(Math.max(Date.now() - point, 0))} ago`
		: "none yet";
}

function renderVerification(last: Verification | null | undefined): Child {
	if (!last) return figure("not yet", "last verification");
	const left = last.damaged - last.repaired;
	const result = left
		? tag(plural(left, "damaged object"), "bad")
		: tag(last.damaged ? "repaired" : "intact", last.damaged ? "warn" : "good");
	return figure(result, `last verification, ${ago(last.ended_ms)}`);
}

function renderDamage(store: StoreReply, name: string | undefined): Child {
	const all = [store.verification, store.last_verification, ...store.nodes].flatMap(
    (found) => found?.damage ?? [],
  );
	const shown = all.filter(
		(d) => !d.repaired && (name === undefined || d.stream === name),
	);
	const rows = [
		...new Map(
			shown.map((d) => [`${d.object} ${d.stream} ${d.shard}`, d]),
		).values(),
	];
	const records = (d: Damage) =>
		d.from_offset < d.to_offset &&
		`shard ${d.shard}, ${d.from_offset} to ${d.to_offset - 1}`;
	return (
		rows.length > 0 && [
			h("h3", {}, "Unreadable objects"),
			table<Damage>(
				[
					{ name: "Stream", cell: (d) => d.stream },
					{ name: "Offsets", cell: records },
					{ name: "Problem", cell: (d) => d.problem },
					{ name: "Object", cell: (d) => h("code", {}, d.object) },
				],
				rows,
				"",
			),
		]
	);
}

function renderPoints(backup: Backup, points: RestorePoint[] | null): Child {
	if (!backup.oldest_point_ms) return null;
	return [
		h("h3", {}, "Restore points"),
		h(
			"p",
			{},
			`The oldest is from ${instant(backup.oldest_point_ms)} UTC. To list them all, run `,
			h("code", {}, "sluice store points"),
			".",
		),
		points &&
			table<RestorePoint>(
				[
					{ name: "Time (UTC)", cell: (p) => instant(p.time_ms) },
					{
						name: "Shards backed up",
						cell: (p) => (p.complete ? "all" : "some only to an earlier time"),
					},
					{ name: "Reason", cell: (p) => p.reason || "scheduled" },
				],
				[...points].reverse(),
				"The restore points cannot be listed now.",
			),
	];
}

function renderStore(
	store: StoreReply,
	name: string | undefined,
	points: RestorePoint[] | null,
): Child {
	const stream = store.streams.find((s) => s.name === name);
	const counts = name === undefined ? store : stream;
	const backup = name === undefined ? store.backup : null;
	if (store.state === "NONE" || !counts) return null;
	return h(
		"section.card.spaced",
		{},
		h("h2", {}, "Object store"),
		h(
			"p",
			{},
			tag(store.state.toLowerCase(), stateKinds[store.state]),
			stream?.excluded && [" ", tag("stream excluded", "warn")],
			" ",
			h("code", { class: "wrap" }, store.url),
		),
		listProblems(store).map((text) => h("p", {}, text)),
		h(
			"div.figures",
			{},
			figure(bytes(counts.local_bytes), "on local disk, per replica"),
			figure(bytes(counts.stored_bytes), "in the object store"),
			figure(duration(store.local_hours * HOUR_MS), "until old records leave the local disks"),
			!stream?.excluded && figure(describeBackup(store), "latest complete backup"),
			name === undefined &&
				figure(number(store.tombstones), "deleted streams and shards still stored"),
			backup &&
				figure(
					duration(backup.recovery_window_hours * HOUR_MS),
					"recovery window (how far back a restore can go)",
				),
			backup && renderVerification(store.last_verification),
		),
		renderDamage(store, name),
		backup && renderPoints(backup, points),
	);
}

/** Returns the card for the stream `name`, or for the cluster if it is omitted. */
export function storeCard(who: Session, name?: string): Page | null {
	if (!who.may["sluice:GetClusterStatus"]) return null;
	const element = h("div");
	let points: RestorePoint[] | null = null;
	let listedMs = 0;
	const close = poll(
		POLL_MS,
		async (signal) => {
			const store = await call<StoreReply>(
				"store_describe",
				{ stream: name ?? "" },
				signal,
			);
			update(element, renderStore(store, name, points));
			if (
				name ||
				!store.backup?.oldest_point_ms ||
				Date.now() < listedMs + POINTS_POLL_MS
			)
				return;
			// A request of its own, because it fails while the store is unavailable.
			listedMs = Date.now();
			points = await call<StoreReply>(
				"store_describe",
				{ max_points: POINTS_SHOWN },
				signal,
			).then(
				(listed) => listed.backup?.points ?? [],
				() => [],
			);
			update(element, renderStore(store, name, points));
		},
		(e) => {
			if (e) console.warn(e.message);
		},
	);
	return { element, close };
}
