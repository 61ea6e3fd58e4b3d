"""Runs programs under callgrind, and reads its profiles."""

import ctypes
import platform
import re
import struct
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from processes import Failed, run

# The functions by which each count is recognized.
COUNTED_CALLS = {
    "allocations": re.compile(r"__rustc::__rust_alloc(_zeroed)?|malloc|calloc|posix_memalign"),
    "copies": re.compile(r"__mem(cpy|move).*"),
    "clocks": re.compile(r"clock_gettime.*|.*clock_gettime_via.*"),
}
PRCTL_NUMBERS = {"x86_64": 157, "aarch64": 167}


def hide_auxiliary_vector() -> None:
    """Makes `prctl(PR_GET_AUXV)` fail in this process and its children.

    The kernel's vector names a vDSO that valgrind has unmapped. After the failure, rustix reads the one that valgrind provides.
    """
    load, jump_if_equal, finish = 0x20, 0x15, 0x06
    call_number, first_argument, get_auxv = 0, 16, 0x41555856
    fail_with_einval, allow = 0x0005_0016, 0x7FFF_0000
    set_no_new_privs, set_seccomp, mode_filter = 38, 22, 2
    steps = [
        (load, 0, 0, call_number),
        (jump_if_equal, 0, 3, PRCTL_NUMBERS[platform.machine()]),
        (load, 0, 0, first_argument),
        (jump_if_equal, 0, 1, get_auxv),
        (finish, 0, 0, fail_with_einval),
        (finish, 0, 0, allow),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    if prctl(set_no_new_privs, 1, 0, 0, 0) or prctl(set_seccomp, mode_filter, program, 0, 0):
        raise OSError(ctypes.get_errno(), "cannot install a filter for system calls")


def wrap(directory: str) -> list[str]:
    """The start of a command whose program runs without counting until `begin`."""
    return ["valgrind", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={directory}/profile.%p"]


def begin(pids: list[int]) -> None:
    run("callgrind_control", "--instr=on", *pids)


def reset(pids: list[int]) -> None:
    run("callgrind_control", "--zero", *pids)


def dump(directory: str, pids: list[int]) -> list[Path]:
    run("callgrind_control", "--dump", *pids)
    return [Path(directory, f"profile.{pid}.1") for pid in pids]


@dataclass
class Profile:
    """By function. Its instructions do not include those of the functions that it calls."""

    instructions: Counter[str] = field(default_factory=Counter)
    calls: Counter[str] = field(default_factory=Counter)

    def add(self, path: Path) -> None:
        names: dict[str, str] = {}
        function, callee, follows_call = "", "", False
        for line in path.read_text().splitlines():
            key, _, value = line.partition("=")
            if key in ("fn", "cfn"):
                # Only the first mention of a function has its name after its number.
                number, _, name = value.partition(" ")
                callee = names.setdefault(number, name)
                function = callee if key == "fn" else function
            elif key == "calls":
                self.calls[callee] += int(value.split()[0])
                follows_call = True
            elif function and line and line[0] in "0123456789+-*":
                self.instructions[function] += 0 if follows_call else int(line.split()[1])
                follows_call = False

    def counts(self) -> dict[str, int]:
        counts = {"instructions": self.instructions.total(), "calls": self.calls.total()}
        for name, pattern in COUNTED_CALLS.items():
            counts[name] = sum(count for function, count in self.calls.items() if pattern.fullmatch(function))
        if not counts["allocations"]:
            raise Failed("the profile names no function of the allocator; measure a binary that has its symbols")
        return counts
