"""The event loop of one run's code. It has no I/O, so the code is deterministic, and it is known when that rests."""

import asyncio
import itertools
import math
import zlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextvars import Context, copy_context
from typing import TYPE_CHECKING, Any, NoReturn, cast

from ..errors import NotPermittedError

# The methods for I/O stay abstract on purpose.
if TYPE_CHECKING:
    _Base = object
else:
    _Base = asyncio.AbstractEventLoop


def outside_of_step() -> NotPermittedError:
    return NotPermittedError(
        "A workflow or action waits outside of a step for the mesh, the network, a thread, or an asyncio "
        "lock, semaphore, queue or event that it shares with other code. That cannot be replayed. "
        "Move it into flow.step."
    )


class FlowFuture(asyncio.Future[Any]):
    """Its hash is its number and not its address, so a set of these has the same order in every replay."""

    def __init__(self, loop: FlowLoop) -> None:
        self._number = next(loop.future_numbers)
        super().__init__(loop=cast(asyncio.AbstractEventLoop, loop))

    def __hash__(self) -> int:
        return self._number


class _Task(asyncio.Task[Any]):
    def __init__(self, number: int, coro: Any, **options: Any) -> None:
        self._number = number
        super().__init__(coro, **options)

    def __hash__(self) -> int:
        return self._number


class _AsGiven(set[Any]):
    def __init__(self, items: Iterable[Any]) -> None:
        self._order = dict.fromkeys(items)
        super().__init__(self._order)

    def __iter__(self) -> Iterator[Any]:
        return iter([item for item in self._order | dict.fromkeys(super().__iter__()) if item in self])


def _set(*items: Iterable[Any]) -> set[Any]:
    return _AsGiven(*items) if items and isinstance(asyncio._get_running_loop(), FlowLoop) else set(*items)


class FlowLoop(_Base):
    def __init__(
        self,
        run: str,
        sleep: Callable[[float], asyncio.Future[Any]],
        fail: Callable[[Exception], None],
        is_resting: Callable[[], bool],
    ) -> None:
        self.now = 0.0
        self.tasks: dict[asyncio.Task[Any], None] = {}
        # asyncio keeps the tasks of all runs in one set, where equal hashes would be slow.
        first = (zlib.crc32(run.encode()) & 0xFFFF) << 44
        self.future_numbers, self._task_numbers = itertools.count(first), itertools.count(first)
        # `as_completed` starts its coroutines in the order of a set, which is that of their addresses. A loop has no
        # hook for that, and a replacement of the function would miss `from asyncio import as_completed`.
        vars(asyncio.tasks).setdefault("set", _set)
        self._sleep = sleep
        self._fail = fail
        self._is_resting = is_resting
        self._home = asyncio.get_running_loop()
        self._loop = cast(asyncio.AbstractEventLoop, self)
        self._ready: deque[tuple[asyncio.Handle, Context, Callable[..., object], tuple[Any, ...]]] = deque()

    def run_until_idle(self) -> None:
        """Call it from a callback of the real loop, since tasks cannot nest."""
        asyncio._set_running_loop(self._loop)
        try:
            while self._ready:
                handle, context, callback, args = self._ready.popleft()
                if not handle.cancelled():
                    context.run(callback, *args)
        finally:
            asyncio._set_running_loop(self._home)

    def call_soon(self, callback: Callable[..., object], *args: Any, context: Context | None = None) -> asyncio.Handle:
        context = copy_context() if context is None else context
        handle = asyncio.Handle(callback, args, self._loop, context)
        self._ready.append((handle, context, callback, args))
        if self._is_resting():
            self._home.call_soon_threadsafe(self._fail, outside_of_step())
        return handle

    def call_later(
        self, delay: float, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        handle = asyncio.Handle(callback, args, self._loop, context)
        if delay != math.inf:
            self._sleep(delay).add_done_callback(lambda _: handle.cancelled() or callback(*args), context=context)
        return handle

    def call_at(
        self, when: float, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        return self.call_later(when - self.now, callback, *args, context=context)

    def time(self) -> float:
        return self.now

    def create_future(self) -> asyncio.Future[Any]:
        return FlowFuture(self)

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        task = _Task(next(self._task_numbers), coro, loop=self._loop, **options)
        self.tasks[task] = None
        task.add_done_callback(self.tasks.pop)
        return task

    def get_task_factory(self) -> None:
        return None

    def get_exception_handler(self) -> object:
        return self._home.get_exception_handler()

    def call_soon_threadsafe(self, *_: object, **__: object) -> None:
        self._home.call_soon_threadsafe(self._fail, outside_of_step())

    def run_in_executor(self, *_: object, **__: object) -> NoReturn:
        raise outside_of_step()

    getaddrinfo = create_connection = sock_connect = subprocess_exec = subprocess_shell = run_in_executor
    refuse_request = run_in_executor

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        self._home.call_exception_handler(context)

    def get_debug(self) -> bool:
        return False

    def is_running(self) -> bool:
        return True

    def is_closed(self) -> bool:
        return False
