"""A session for the OpenAI Agents SDK. Needs the extra `quorate[openai-agents]`."""

import asyncio
import json
from collections.abc import Awaitable
from contextlib import suppress
from typing import Any, Literal
from weakref import WeakValueDictionary

from . import sync
from ._rows import R, Rows, check_home, digest, each, rows_in_home
from .errors import ConflictError, InvalidArgumentError
from .mesh import Mesh

try:
    from agents import TResponseInputItem
    from agents.memory import SessionSettings, await_session_mutation
except ImportError as error:
    error.add_note("quorate.openai_agents needs the SDK. Install the extra quorate[openai-agents].")
    raise

__all__ = ["MeshSession"]

# A row has the items of one call, as JSON. Rows count down, so that the newest is listed first.
_FIRST_ROW = 10**15 - 1
# Hides the older rows until they are deleted.
_CLEARED = "cleared"


class MeshSession:
    """The history of a conversation, which any process can continue: `Runner.run(agent, text, session=…)`.

    Adding items does not read the history. Sessions are separate from those of TypeScript, and count towards the
    storage quota until you clear them.

    Args:
        session_id: Any text.
        name: The map that holds the sessions, and that a grant must name.
        home: With `"byKey"`, the session is kept in the home that begins its id, as in `shop-7/ada`. Its map is
            `zone/HOME/NAME`.
        session_settings: Its `limit` is the default of `get_items`.
    """

    def __init__(
        self,
        mesh: Mesh | sync.Mesh,
        session_id: str,
        *,
        name: str = "openai-agents.python.sessions",
        home: Literal["byKey"] | None = None,
        session_settings: SessionSettings | None = None,
    ) -> None:
        if not isinstance(session_id, str) or not session_id:
            raise InvalidArgumentError(f"{session_id!r} is no session_id. Pass a text that names the conversation.")
        self.session_id = session_id
        self.session_settings: SessionSettings | None = SessionSettings().resolve(session_settings)
        check_home(home)
        self._rows = rows_in_home(mesh, name, session_id) if home else Rows(mesh, name)
        self._prefix = f"{digest(session_id)}/"
        self._turns: WeakValueDictionary[asyncio.AbstractEventLoop, asyncio.Lock] = WeakValueDictionary()

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        """Return the history, oldest first. With a `limit`, read only its end."""
        if limit is None and self.session_settings:
            limit = self.session_settings.limit
        if limit is not None and limit < 0:  # As in the SDK's SQLiteSession.
            limit = None
        items: list[TResponseInputItem] = []
        async for row in self._rows.scan(self._prefix, page=512 if limit is None else 8):
            if row.value == _CLEARED:
                break
            items += reversed(json.loads(row.value))
            if limit is not None and len(items) >= limit:
                break
        return items[:limit][::-1]

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        """Add items, which appear together or not at all."""
        if not isinstance(items, list | tuple):
            raise InvalidArgumentError(f"A {type(items).__name__} cannot be added to a session. Pass a list of items.")
        if items:
            await self._change(self._append(json.dumps(items)))

    async def pop_item(self) -> TResponseInputItem | None:
        """Remove and return the newest item. No two callers get the same."""
        return await self._change(self._pop())

    async def clear_session(self) -> None:
        """Empty the history at once, and then free its space."""
        await self._change(self._clear())

    async def _change(self, work: Awaitable[R]) -> R:
        async def in_turn() -> R:
            async with self._turns.setdefault(asyncio.get_running_loop(), asyncio.Lock()):
                return await work

        return await await_session_mutation(in_turn())

    async def _append(self, value: str) -> dict[str, Any]:
        while True:
            newest = await anext(self._rows.listed(self._prefix, page=1), None)
            number = int(newest["key"].removeprefix(self._prefix)) - 1 if newest else _FIRST_ROW
            key = f"{self._prefix}{number:015}"
            with suppress(ConflictError):  # Another writer has taken the number.
                return {"key": key, "version": await self._rows.set(key, value, if_version=0)}

    async def _pop(self) -> TResponseInputItem | None:
        while (row := await self._rows.first(self._prefix)) and row.value != _CLEARED:
            items: list[TResponseInputItem] = json.loads(row.value)
            with suppress(ConflictError):  # Another caller has got this item.
                if len(items) > 1:
                    await self._rows.set(row.key, json.dumps(items[:-1]), if_version=row.version)
                else:
                    await self._rows.delete(row.key, if_version=row.version)
                return items[-1]
        return None

    async def _clear(self) -> None:
        async def delete(row: dict[str, Any]) -> None:
            with suppress(ConflictError):  # It has changed, so the next list decides.
                await self._rows.delete(row["key"], if_version=row["version"])

        mark = await self._append(_CLEARED)
        while older := [one async for one in self._rows.listed(self._prefix, after=mark["key"])]:
            present = await self._rows.entry(mark["key"])
            if not present or present.version != mark["version"]:
                return  # A later clearing has taken over, and these numbers may be in use again.
            await each(delete, older)
        await delete(mark)
