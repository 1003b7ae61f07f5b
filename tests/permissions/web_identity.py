"""Creates the callers of single sign-on. Their provider has static keys, so nothing contacts it."""

import base64
import json
import time
from typing import Any

from common import ACCOUNT, User
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

KEY = rsa.generate_private_key(65537, 2048)


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


MODULUS = encode(KEY.public_key().public_numbers().n.to_bytes(256, "big"))
KEYS = {"key": "jwks", "value": json.dumps({"keys": [{"kty": "RSA", "e": "AQAB", "n": MODULUS}]})}


def make_token(world: Any, subject: str, lifetime_s: int = 43200) -> str:
    claims = {"iss": f"{world.endpoint.url}/issuer", "aud": "matrix", "sub": subject}
    parts = {"alg": "RS256"}, claims | {"exp": int(time.time()) + lifetime_s}
    signed = ".".join(encode(json.dumps(part).encode()) for part in parts)
    return f"{signed}.{encode(KEY.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


def create_users(world: Any) -> None:
    """Their role has the neighbor's policy, which at this point allows everything."""
    url, iam, role = f"{world.endpoint.url}/issuer", world.scratch.iam, "scratch-web"
    name = url.removeprefix("http://")
    trust = {
        "Effect": "Allow",
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": {"Federated": f"arn:aws:iam::{ACCOUNT}:oidc-provider/{name}"},
        "Condition": {"StringEquals": {f"{name}:sub": "neighbor"}},
    }
    iam("CreateOpenIDConnectProvider", provider=url, client_ids=["matrix"], settings=[KEYS])
    iam("CreateRole", role=role, document=json.dumps({"Statement": trust}), duration_s=43200)
    iam("AttachRolePolicy", role=role, policy=world.users["neighbor"].name)
    world.grant([])
    token = make_token(world, "neighbor")
    issued = world.native("sign_on", kind="ASSUME", token=token)["credentials"]
    world.markers.register("cluster", "web token", token.split(".")[2])
    world.markers.register("cluster", "access key secret", issued["secret"])
    key = issued["access_key"], issued["secret"]
    world.users |= {
        "web session": User(role, ACCOUNT, *key, session_token=issued["token"]),
        "web token": User(role, ACCOUNT, "arn:", web_token=token),
        "expired token": User(role, ACCOUNT, "arn:", web_token=make_token(world, "neighbor", -99)),
        "untrusted token": User(role, ACCOUNT, "arn:", web_token=make_token(world, "other")),
        "signing on": User("anonymous", ACCOUNT, "sign on"),
    }
    controls = {"native": "stream_list", "kinesis": "ListStreams", "kafka": "DescribeCluster"}
    controls["console"] = "stream_list"
    for front, operation in controls.items():
        for user in get_callers(front):
            world.must(front, operation, {}, world.users[user])


def get_callers(front: str) -> list[str]:
    """Returns the callers whose kind of credentials the front accepts."""
    special = {"native": ["web session", "web token"], "kafka": ["web token"]}
    special["console"] = ["web token"]
    return special.get(front, ["web session"])
