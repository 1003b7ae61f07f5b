// The part of a job's form that is specific to its kind.
import type { Session } from "../api";
import type { Child } from "../dom";
import type { Field } from "./fields";
import type { Descriptors, Job, Kind } from "./model";

export interface FormContext {
  session: Session;
  kind: Kind;
  descriptors: Descriptors;
  /** The parameters of the page's URL. */
  parameters: URLSearchParams;
  /** The job as it was when the form opened; null for a new job. */
  opened: Job | null;
  /** The fields for the kind's options, by name. A part may replace or delete some. */
  fields: Map<string, Field>;
  signal: AbortSignal;
}

/** One attempt to save a form. */
export interface Submission {
  name: string;
  /** The current version of the job; null for a new job. */
  stored: Job | null;
  /** The options that the user has changed. */
  options: Record<string, string[]>;
  /** Applies the options to the stored settings, or to `settings` if they are given. */
  build(settings?: object): Promise<Job>;
  /** Creates the job, or updates the version in `stored`. */
  send(job: Job): Promise<void>;
  progress(text: string): void;
}

export interface FormPart {
  /** Content before the basic options, and after them. */
  before?: Child;
  after?: Child;
  /** Returns fields for options that the kind's descriptor does not list. */
  optionFields?(): Field[];
  /** Fields that are not options, but that errors may refer to. */
  otherFields?: Field[];
  /** Shows a version of the job in the inputs that are not options. */
  load?(job: Job): void;
  /** Saves the job. Returns a suffix for the URL of its page, or null if the user has canceled. */
  save(s: Submission): Promise<string | null>;
}

export const hasChanges = (s: Submission): boolean =>
  s.stored === null || Object.keys(s.options).length > 0;
