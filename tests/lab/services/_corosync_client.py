"""Runs on a Corosync host. For each TCP connection, it sends a group message and answers `ok` if that commits.

As in Proxmox's cluster file system, a commit is a message that the ring delivers while the node is quorate.
"""

import socket
from contextlib import suppress
from ctypes import (
    CDLL,
    CFUNCTYPE,
    Structure,
    byref,
    c_char,
    c_char_p,
    c_int,
    c_size_t,
    c_uint32,
    c_uint64,
    c_void_p,
    cast,
)

PORT = 5499
CS_OK = 1
CS_DISPATCH_ONE = 1
CPG_TYPE_AGREED = 2


class GroupName(Structure):
    _fields_ = (("length", c_uint32), ("value", c_char * 128))


class IoVector(Structure):
    _fields_ = (("base", c_char_p), ("length", c_size_t))


def commit(cpg: CDLL, quorum: CDLL) -> None:
    delivered: list[bool] = []
    on_delivery = CFUNCTYPE(None)(lambda: delivered.append(True))
    callbacks = (c_void_p * 2)(cast(on_delivery, c_void_p), None)
    name = socket.gethostname().encode()
    group = c_uint64()
    votes = c_uint64()
    is_quorate = c_int()
    try:
        assert cpg.cpg_initialize(byref(group), callbacks) == CS_OK
        assert cpg.cpg_join(group, byref(GroupName(len(name), name))) == CS_OK
        assert cpg.cpg_mcast_joined(group, CPG_TYPE_AGREED, byref(IoVector(name, len(name))), 1) == CS_OK
        while not delivered:
            assert cpg.cpg_dispatch(group, CS_DISPATCH_ONE) == CS_OK
        assert quorum.quorum_initialize(byref(votes), None, byref(c_uint32())) == CS_OK
        assert quorum.quorum_getquorate(votes, byref(is_quorate)) == CS_OK
        assert is_quorate.value
    finally:
        cpg.cpg_finalize(group)
        quorum.quorum_finalize(votes)


def main() -> None:
    cpg = CDLL("libcpg.so.4")
    quorum = CDLL("libquorum.so.5")
    with socket.create_server(("", PORT)) as server:
        while True:
            with server.accept()[0] as connection, suppress(AssertionError, OSError):
                commit(cpg, quorum)
                connection.sendall(b"ok")


if __name__ == "__main__":
    main()
