"""Compiles Protobuf files with protoc."""

import tempfile
from pathlib import Path

import grpc_tools
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.type import date_pb2
from grpc_tools import protoc

INCLUDES = [Path(grpc_tools.__file__).with_name("_proto"), Path(date_pb2.__file__).parents[2]]


def descriptors(files):
    """Of these texts by their names, and of their imports. The last file comes last."""
    with tempfile.TemporaryDirectory() as directory:
        for name, text in files.items():
            Path(directory, name).write_text(text)
        flags = [f"-I{it}" for it in (directory, *INCLUDES)]
        assert protoc.main(["protoc", *flags, f"-o{directory}/set", "--include_imports", *files]) == 0
        return list(descriptor_pb2.FileDescriptorSet.FromString(Path(directory, "set").read_bytes()).file)


def message_class(files, name):
    pool = descriptor_pool.DescriptorPool()
    for file in descriptors(files):
        pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))
