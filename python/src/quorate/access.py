"""Tokens for browsers and other clients, and what can be done about one user."""

from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal, TypeAlias, TypedDict, TypeVar, Unpack

from ._fields import Duration, given, milliseconds
from ._records import fields_of, names_in, record
from ._requests import Requests

Verb = TypeVar("Verb")


class Permission[Verb](TypedDict, total=False):
    """An exact `name`, or a `prefix`. Without `can`, it allows reading and the usual use. `methods` is for agents."""

    name: str
    prefix: str
    can: Sequence[Verb]
    methods: Sequence[str]


Permitted: TypeAlias = Sequence[str | Permission[Verb]]
RunVerb: TypeAlias = Literal["read", "approve", "signal", "cancel", "manage"]
DataVerb: TypeAlias = Literal["read", "write", "manage"]


class Permissions(TypedDict, total=False):
    """What a token allows, as in docs/guide/clients.md. A `str` is one exact name, without wildcards."""

    agents: Permitted[Literal["call", "serve", "invite", RunVerb]]
    workflows: Permitted[Literal["start", "serve", RunVerb]]
    runs: Permitted[Literal["start", RunVerb]]
    tasks: Permitted[Literal["add", "read", "approve", "cancel", "work", "manage"]]
    streams: Permitted[DataVerb]
    maps: Permitted[DataVerb]
    counters: Permitted[DataVerb]
    variables: Permitted[Literal["try", "rate", "report", DataVerb]]
    documents: Permitted[DataVerb]
    locks: Permitted[Literal["hold", "read", "manage"]]
    rate_limits: Permitted[Literal["use", "read", "manage"]]
    rounds: Permitted[Literal["answer", "read", "audit", "manage"]]
    votes: Permitted[Literal["vote", "read", "audit", "manage"]]
    auctions: Permitted[Literal["bid", "read", "audit", "manage"]]
    barriers: Permitted[Literal["arrive", "read", "manage"]]


class Limits(TypedDict, total=False):
    """For all tokens of one subject together. The first three have no default: see docs/operations/users.md."""

    stored_bytes: int
    open_work: int
    bytes_per_second: int
    requests_per_second: int
    connections: int
    open_requests: int
    max_bytes: int


@dataclass(frozen=True)
class Usage:
    """What one user stores. `open_work` counts unfinished calls, runs and tasks."""

    subject: str
    stored_bytes: int
    open_work: int


@dataclass(frozen=True)
class Ban:
    """A user who gets no tokens."""

    subject: str
    banned_at: datetime


ItemType: TypeAlias = Literal[
    "agent", "list", "run", "signal", "task", "stream", "document", "entry", "counter", "answer", "message"
]


@dataclass(frozen=True)
class ExportedItem:
    """A piece of a user's data. One that `is_shared` may have the data of others, so its value is left out."""

    type: ItemType
    name: str
    key: str | None
    value: Any
    is_shared: bool


@dataclass(frozen=True)
class KeptItem:
    """What was not erased. If it is "open", erase again later."""

    type: ItemType
    name: str
    key: str | None
    reason: Literal["shared", "open"]


@dataclass(frozen=True)
class Erasure:
    """How many things were deleted, and what is left."""

    erased: int
    kept: list[KeptItem]


class Access:
    """`mesh.access`. It needs this machine's node, or the API's own token and `--http-admin`.

    If a home does not answer, `usage`, `export` and `erase` raise `NoQuorumError`, unless `without` names it.
    """

    def __init__(self, requests: Requests) -> None:
        self._requests = requests

    async def grant(
        self,
        subject: str,
        *,
        expires_in: Duration = 3600,
        limits: Limits | None = None,
        **permissions: Unpack[Permissions],
    ) -> str:
        """Return a token that every node accepts, as in `grant("ada", agents=["chat/ada"])`."""
        grant = fields_of("grant", permissions, Permissions)
        grant |= given(limits=limits and fields_of("limits", limits, Limits))
        fields = {"subject": subject, "grant": grant, "expiresInMs": milliseconds(expires_in)}
        return str(await self._requests.ask("access/grant", fields, repeat="freely"))

    async def revoke(
        self, subject: str | None = None, *, token: str | None = None, work: Literal["cancel", "keep"] | None = None
    ) -> None:
        """End one token, or all that a subject has got so far. Without `work`, only queued actions are cancelled."""
        await self._requests.ask("access/revoke", given(subject=subject, token=token, work=work), repeat="freely")

    async def ban(
        self,
        subject: str,
        *,
        work: Literal["cancel", "keep"] | None = None,
        alarms: Literal["suspend", "delete"] = "suspend",
    ) -> None:
        """End all tokens of a subject, and refuse new ones until `unban`.

        By default, open work is cancelled, except for the messages that a link has delivered.
        """
        if work not in ("cancel", "keep", None):
            raise ValueError(f"work cannot be {work!r}. Pass 'cancel' or 'keep'.")
        if alarms not in ("suspend", "delete"):
            raise ValueError(f"alarms cannot be {alarms!r}. Pass 'suspend' or 'delete'.")
        cancels_link = work == "cancel" and subject.startswith("link:")
        flags = {"cancelWork": cancels_link, "deleteAlarms": alarms == "delete"}
        await self._requests.ask("access/ban", {"subject": subject, "keepWork": work == "keep", **flags})

    async def unban(self, subject: str) -> None:
        """Let a subject have tokens again, and resume its alarms. Tokens from before the ban stay revoked."""
        await self._requests.ask("access/unban", {"subject": subject})

    async def banned(self) -> list[Ban]:
        """Return the bans, oldest first."""
        return record(list[Ban], await self._requests.ask("access/banned", {}, repeat="freely"))

    async def usage(self, subject: str | None = None, *, limit: int = 20, without: Sequence[str] = ()) -> list[Usage]:
        """Return the users who store most, at most 100, or only this one."""
        fields = given(subject=subject, limit=limit, without=names_in("without", without))
        return record(list[Usage], await self._requests.ask("access/usage", fields, repeat="freely"))

    async def export(
        self, subject: str, *, kinds: Sequence[str] = (), without: Sequence[str] = ()
    ) -> AsyncGenerator[ExportedItem]:
        """Yield all that `erase` would delete, and name what it would keep."""
        async with aclosing(self._requests.loop("access/export", _data_of(subject, kinds, without))) as items:
            async for item in items:
                yield record(ExportedItem, item)

    async def erase(self, subject: str, *, kinds: Sequence[str] = (), without: Sequence[str] = ()) -> Erasure:
        """Revoke a subject's tokens, and delete all that is that user's alone. It can be repeated.

        If the subject is a number, name in `kinds` those whose agents `KIND/SUBJECT` only your server calls.
        """
        return record(Erasure, await self._requests.ask("access/erase", _data_of(subject, kinds, without)))


def _data_of(subject: str, kinds: Sequence[str], without: Sequence[str]) -> dict[str, Any]:
    return given(subject=subject, kinds=names_in("kinds", kinds), without=names_in("without", without))
