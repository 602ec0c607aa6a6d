"""Writes the message classes of kv.proto and their types into a folder.

The code that protoc writes refuses any protobuf that is older than itself, and it registers its
names for the whole process. Ours holds only the descriptor, in a pool of its own. So it runs with
many releases of protobuf, and beside code that an application has generated from the same file.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from google.protobuf.descriptor_pb2 import FileDescriptorSet

CONTRACT = "driftkv/v1/kv.proto"
HEADER = "# Made from kv.proto by clients/python/generate. Do not edit.\n"


def main(root: Path, target: Path) -> None:
    with tempfile.TemporaryDirectory() as folder:
        plugin = Path(sys.executable).with_name("protoc-gen-mypy")
        protoc = [sys.executable, "-m", "grpc_tools.protoc", f"--plugin={plugin}", f"-I{root}"]
        outputs = [f"--descriptor_set_out={folder}/set", f"--mypy_out=quiet:{folder}"]
        subprocess.run([*protoc, *outputs, CONTRACT], check=True)
        descriptors = Path(folder, "set").read_bytes()
        types = Path(folder, "driftkv/v1/kv_pb2.pyi").read_text(encoding="utf-8")
    (target / "_kv.py").write_text(HEADER + module(descriptors), encoding="utf-8")
    (target / "_kv.pyi").write_text(HEADER + "# mypy: ignore-errors\n" + types, encoding="utf-8")


def module(descriptors: bytes) -> str:
    (file,) = FileDescriptorSet.FromString(descriptors).file
    data = file.SerializeToString(deterministic=True)
    lines = [
        "from google.protobuf.descriptor_pool import DescriptorPool",
        "from google.protobuf.message_factory import GetMessageClass",
        "",
        "_POOL = DescriptorPool()",
        "_POOL.AddSerializedFile(",
        *(f"    {data[at : at + 48]!r}" for at in range(0, len(data), 48)),
        ")",
        f"DESCRIPTOR = _POOL.FindFileByName({CONTRACT!r})",
        "",
        *(f"{value.name} = {value.number}" for enum in file.enum_type for value in enum.value),
        "",
        *(
            f"{message.name} = GetMessageClass(DESCRIPTOR.message_types_by_name[{message.name!r}])"
            for message in file.message_type
        ),
    ]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
