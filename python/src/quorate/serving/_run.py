"""One execution of a run's code. It answers the start and each outcome with a turn: the calls that have followed."""

import asyncio
import inspect
import itertools
import re
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from typing import Any

from ..errors import InvalidArgumentError
from ._eager import EAGER_CALL, EagerSteps
from ._failures import described_for_flow
from ._flow_loop import FlowFuture, FlowLoop, outside_of_step
from ._link import Link, Message, NonRetryableError, frozen, settle
from ._marks import Marks
from ._resources import misplaced_change
from ._swaps import SwapDetector, rightful_owners
from ._work import Work, context_of


class Run:
    def __init__(self, link: Link, start: Message) -> None:
        self.start = start
        self.work = Work(start, self._ask)
        self.loop = FlowLoop(start["run"], self.sleep, self._fail, lambda: not self._is_in_turn and not self._has_ended)
        self.loop.now = start["now"] / 1000
        self.steps: dict[int, tuple[str, Callable[..., Awaitable[Any]]]] = {}
        self.undos: dict[int, tuple[str, Callable[..., Awaitable[Any]]]] = {}
        self.answer_types: dict[int, object] = {}
        self.marks: dict[int, Marks] = {}
        self._swaps = SwapDetector(self.loop.tasks, start.get("input"))
        self._eager = EagerSteps(link.loop, start["run"])
        self.steps[EAGER_CALL] = "eager", self._eager.perform
        self.listed_patches: list[str] | None = None
        self.actions: dict[str, Callable[..., Any]] = {}
        self.refuses_input = False
        self._patches: dict[str, bool] = {}
        self._has_read_beginning = False
        self._calls_ahead: int = start.get("ahead", 0)
        self._link = link
        self._numbers = itertools.count()
        self._open: dict[int, asyncio.Future[Any]] = {}
        self._calls: list[Any] = []
        self._outcomes: deque[Message] = deque()
        self._asks: deque[tuple[asyncio.Future[Any], asyncio.Future[Any]]] = deque()
        self._messages: list[tuple[str, Coroutine[Any, Any, Any]]] = []
        self._is_in_turn = True
        self._has_ended = False

    def begin(self, code: Callable[[], Awaitable[Any]]) -> None:
        self.loop.create_task(self._main(code), context=context_of(self.work))
        self._link.loop.call_soon(self._advance)

    def on_outcome(self, message: Message) -> None:
        self._outcomes.append(message)
        self._next_turn()

    def stop(self) -> None:
        """The run has ended, or goes on elsewhere. Nothing that its code does from now on counts."""
        self._has_ended = self.work.cancelled = True
        self._eager.stop()
        for task in self.loop.tasks:
            task.cancel()
        self._link.loop.call_soon(self.loop.run_until_idle)

    def _require_own_code(self, function: str) -> None:
        if id(asyncio._get_running_loop()) != id(self.loop):
            text = f"{function} was called inside of a step. Call it before or after the step."
            raise InvalidArgumentError(text, {"reason": "called-in-step"})
        if self._has_ended:
            raise asyncio.CancelledError

    def began_at(self) -> float:
        if not self._has_read_beginning:
            self._has_read_beginning = True
            self._calls.append({"type": "beginning"})
        return float(self.start["beganAt"]) / 1000

    def patched(self, name: str, retired: bool) -> bool:
        self._require_own_code("flow.patched")
        if retired or (self.listed_patches is not None and name not in self.listed_patches):
            # The node judges these, and stops the run if it may not take the patch.
            self._calls.append({"type": "patch", "name": name, "retired": retired})
            return self._patches.setdefault(name, True)
        if name not in self._patches:
            self._patches[name] = name in self.start["patches"] or self._calls_ahead <= 0
            if self._patches[name]:
                self._calls.append({"type": "patch", "name": name})
        return self._patches[name]

    def call(self, kind: str, marks: Marks | None = None, /, **fields: object) -> tuple[int, asyncio.Future[Any]]:
        self._require_own_code(f"flow.{kind}")
        number = next(self._numbers)
        self._calls_ahead -= 1
        if marks:
            self.marks[number], fields["marks"] = marks, marks.text
        self._calls.append(frozen({"type": kind, "call": number, **fields}))
        return number, self._open.setdefault(number, self.loop.create_future())

    async def add_to_commit(self, kind: str, /, **fields: object) -> None:
        """Like `call`, for what is stored with the action's end. The node answers at once."""
        self._calls_ahead += 1  # The journal has no such call, so it must not count as retraced.
        await self.call(kind, **fields)[1]

    def messaging(self, label: str, code: Callable[[], Coroutine[Any, Any, Any]]) -> Coroutine[Any, Any, Any]:
        """Return the coroutine that makes a message or subscription, and remember it for `check_awaited`."""
        self._require_own_code(label)
        coroutine = code()
        self._messages.append((label, coroutine))
        return coroutine

    def check_awaited(self) -> None:
        """Python only warns of a forgotten `await`, and the run would end as if it had sent its message."""
        for label, coroutine in self._messages:
            if inspect.getcoroutinestate(coroutine) == inspect.CORO_CREATED:
                coroutine.close()
                text = f"{label} was never awaited, so it has had no effect. Put 'await' before it, in an 'async def'."
                raise InvalidArgumentError(text, {"reason": "not-awaited"})

    def sleep(self, seconds: float) -> asyncio.Future[Any]:
        return self.call("sleep", ms=round(seconds * 1000))[1]

    async def wait(self, kind: str, **fields: object) -> Any:
        return await self.begin_wait(kind, **fields)[1]

    def begin_wait(self, kind: str, marks: Marks | None = None, /, **fields: object) -> tuple[int, asyncio.Future[Any]]:
        """Like `call`, for a call that is withdrawn when its future is cancelled."""
        number, _ = self.call(kind, marks, **fields)
        # Not in an `except`, which may run only after the code has begun its next wait.
        outcome = self._open[number] = _Wait(
            self.loop, lambda: self._calls.append({"type": "withdraw", "call": number})
        )
        return number, outcome

    def state_fields(self) -> Message:
        state = self.work._state
        return {"state": state.to_store()} if state and not state.is_read_only else {}

    def check_state(self) -> None:
        """The code runs only in turns, so a change between them comes from a step."""
        if not self._has_ended and self.work._state and self.work._state.has_changed():
            raise misplaced_change(self.work._state, in_step=True)

    def _check_read_only(self) -> None:
        if self.work._state and self.work._state.is_read_only:
            self.check_state()

    async def _main(self, code: Callable[[], Awaitable[Any]]) -> None:
        try:
            value = await code()
            self.check_awaited()
            self._check_read_only()
            self._calls.append(frozen({"type": "end", "value": value, **self.state_fields()}))
            self._has_ended = True
        except (Exception, asyncio.CancelledError, SystemExit) as error:
            self._fail(error)

    def _fail(self, error: BaseException) -> None:
        if self._has_ended:
            return
        self._has_ended = True
        what = "has an input that does not fit its code" if self.refuses_input else "has failed"
        self._link.failures.write(f"Run '{self.start['run']}' {what}.", error)
        if isinstance(error, RuntimeError) and re.search("to a different (event )?loop", str(error)):
            error = outside_of_step()
        end = {"type": "end", "id": self.start["id"], "error": described_for_flow(error), "misfit": self.refuses_input}
        if self._is_in_turn:
            self._calls.append(end)
        else:
            self._link.send(end)

    def _ask(self, what: str, *args: object) -> asyncio.Future[Any]:
        """An answer is not in the journal. So it belongs to this turn, and answers come in the order of asking."""
        if self._has_ended:
            raise asyncio.CancelledError
        self._asks.append((self._link.ask(self.start["id"], what, *args), self.loop.create_future()))
        return self._asks[-1][1]

    def _on_answer(self, inner: asyncio.Future[Any], answer: asyncio.Future[Any]) -> None:
        if answer.cancelled() or inner.done():
            inner.cancel()
        elif error := answer.exception():
            inner.set_exception(error)
        else:
            inner.set_result(answer.result())
        self._advance()

    def _next_turn(self) -> None:
        if self._outcomes and not self._is_in_turn:
            self._is_in_turn = True
            outcome = self._outcomes.popleft()
            self._link.loop.call_soon(self._advance)
            if "recorded" in outcome:
                try:
                    self._compare(dict(outcome["recorded"]))
                except Exception as error:  # It reads the application's objects, which must not end the session.
                    self._fail(error)
                return
            self.loop.now, self._calls_ahead = outcome["now"] / 1000, outcome.get("ahead", 0)
            self._eager.permit = outcome.get("eager")
            self.steps.pop(outcome["call"], None)
            self.marks.pop(outcome["call"], None)
            settle(self._open.pop(outcome["call"]), outcome)

    def _compare(self, recorded: dict[int, str]) -> None:
        """These calls have other marks in the journal. Put them in their places, or stop the run if one has moved."""
        owners = rightful_owners({call: was for call, was in recorded.items() if call in self.steps}, self.marks)
        tables: list[dict[int, Any]] = [self._open, self.steps, self.undos, self.marks]
        for table in tables:
            table.update({call: table[owner] for call, owner in owners.items() if owner in table})
        for call in self._swaps.among(recorded, self.marks):
            self._calls.append({"type": "differs", "call": call})
            if call in self.undos:
                self.undos[call] = self.undos[call][0], _refuse_undo

    def _advance(self) -> None:
        if self.work.cancelled:
            return
        try:
            if not self._has_ended:
                self.check_state()
                self.loop.run_until_idle()
            if not (self._has_ended or self._open or self._asks):
                raise outside_of_step()
            if self.work._state and not self._has_ended:
                self._check_read_only()
                self.work._state.known = self.work._state.text()
        except Exception as error:
            self._fail(error)
        if self._asks:
            answer, inner = self._asks.popleft()
            answer.add_done_callback(partial(self._on_answer, inner))
            return
        send = partial(self._link.send, {"type": "turn", "id": self.start["id"], "calls": self._calls})
        self._eager.end_turn(self._calls, self.steps, send)
        self._calls, self._is_in_turn = [], False
        self._next_turn()


async def _refuse_undo(_: object) -> None:
    raise NonRetryableError("The code has another item in the place of this step, so its undo would hit the wrong one.")


class _Wait(FlowFuture):
    def __init__(self, loop: FlowLoop, withdraw: Callable[[], None]) -> None:
        super().__init__(loop)
        self._withdraw = withdraw

    def cancel(self, msg: object = None) -> bool:
        if not self.done():
            self._withdraw()
        return super().cancel(msg)
