"""Writes a key of a closed cluster with grpcio, and reads it back.

Usage: put_get.py FOLDER BUCKET KEY VALUE
FOLDER is a user's mounted Secret, or users/NAME of `driftkv up` or `driftkv secure`.
"""

import sys
from pathlib import Path

import grpc

from driftkv.v1 import kv_pb2, kv_pb2_grpc

TIMEOUT_SECONDS = 10


class Token(grpc.AuthMetadataPlugin):
    """Reads the token for each call, so that a rotation needs no restart."""

    def __init__(self, file: Path) -> None:
        self.file = file

    def __call__(
        self, context: grpc.AuthMetadataContext, callback: grpc.AuthMetadataPluginCallback
    ) -> None:
        callback((("authorization", f"Bearer {self.file.read_text().strip()}"),), None)


def connect(folder: Path) -> grpc.Channel:
    """Returns a channel with TLS. gRPC never sends call credentials in clear text."""
    host, port = ((folder / name).read_text().strip() for name in ("host", "port"))
    credentials = grpc.composite_channel_credentials(
        grpc.ssl_channel_credentials((folder / "ca.crt").read_bytes()),
        grpc.metadata_call_credentials(Token(folder / "token")),
    )
    return grpc.secure_channel(f"[{host}]:{port}" if ":" in host else f"{host}:{port}", credentials)


def put_and_get(folder: Path, bucket: str, key: bytes, value: bytes) -> list[bytes]:
    """Replaces the values of the key, and returns those that it has afterwards."""
    with connect(folder) as channel:
        kv = kv_pb2_grpc.KvStub(channel)
        get = kv_pb2.GetRequest(bucket=bucket, key=key)
        # A put replaces the values that its context has seen.
        context = kv.Get(get, timeout=TIMEOUT_SECONDS).context
        put = kv_pb2.PutRequest(bucket=bucket, key=key, value=value, context=context)
        kv.Put(put, timeout=TIMEOUT_SECONDS)
        return [sibling.value for sibling in kv.Get(get, timeout=TIMEOUT_SECONDS).siblings]


def main() -> None:
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    folder, bucket, key, value = sys.argv[1:]
    try:
        for found in put_and_get(Path(folder), bucket, key.encode(), value.encode()):
            print(found.decode())
    except grpc.RpcError as error:
        sys.exit(f"{error.code().name}: {error.details()}")


if __name__ == "__main__":
    main()
