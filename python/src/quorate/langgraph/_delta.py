"""Describes bytes by the ranges that they share with earlier bytes, and puts them together again."""

from collections.abc import Iterable
from typing import TypeAlias

# New bytes, or the start and length of a range of the base.
Piece: TypeAlias = bytes | list[int]

_PROBE_BYTES = 32
_CONVINCING_BYTES = 1024  # A shorter match may be only the boilerplate that all messages have.
_MAX_FRUITLESS = 64  # Each fruitless search reads the whole base.


def weight(pieces: list[Piece]) -> int:
    """Return about the bytes that a row with these pieces takes."""
    return 200 + sum(10 + (len(piece) if isinstance(piece, bytes) else 0) for piece in pieces)


def difference(base: bytes, new: bytes) -> list[Piece]:
    """Look for ranges of `new` in `base`, in strides that double while there are none, and widen each both ways."""
    pieces: list[Piece] = []
    at = covered = expected = stride = fruitless = 0
    while at + _PROBE_BYTES <= len(new) and fruitless < _MAX_FRUITLESS:
        probe, length = new[at : at + _PROBE_BYTES], 0
        if (start := base.find(probe, expected)) >= 0 or (start := base.find(probe)) >= 0:
            back = _common(base[max(0, start - at + covered) : start][::-1], 0, new[covered:at][::-1], 0)
            at, start = at - back, start - back
            length = _common(base, start, new, at)
            pieces += [new[covered:at], [start, length]]
            covered = at = at + length
            expected = start + length
        if length >= _CONVINCING_BYTES:
            stride = 0
        else:
            stride, fruitless = max(_PROBE_BYTES, 2 * stride), fruitless + 1
        at += stride
    pieces.append(new[covered:])
    return [piece for piece in pieces if piece]


def _common(one: bytes, start: int, other: bytes, at: int) -> int:
    length = 0
    for step in (4096, 64, 1):
        while (block := other[at + length : at + length + step]) and one.startswith(block, start + length):
            length += len(block)
    return length


def assemble(size: int, chain: Iterable[list[Piece]]) -> bytes:
    """Build bytes from their pieces, then those of their base, and so on. No base is built on the way."""
    result = bytearray(size)
    missing = [(0, size, 0)]
    for pieces in chain:
        wanted, missing, offset = missing, [], 0
        for piece in pieces:
            end = offset + (len(piece) if isinstance(piece, bytes) else piece[1])
            for start, length, target in wanted:
                low, high = max(start, offset), min(start + length, end)
                if low >= high:
                    continue
                if isinstance(piece, bytes):
                    result[target + low - start : target + high - start] = piece[low - offset : high - offset]
                else:
                    missing.append((piece[0] + low - offset, high - low, target + low - start))
            offset = end
    return bytes(result)
