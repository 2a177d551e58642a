"""Derives blocking methods from asynchronous ones, with their signatures and docstrings."""

import asyncio
import queue
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator
from contextlib import aclosing
from functools import wraps
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from ._background import spawn

P = ParamSpec("P")
R = TypeVar("R")


class Handle(Generic[R]):
    def __init__(self, inner: R) -> None:
        self._inner = inner


def wait(work: Coroutine[Any, Any, R]) -> R:
    future = spawn(work)
    try:
        return future.result()
    finally:
        future.cancel()  # After Ctrl-C.


def iterate(items: AsyncGenerator[R, None]) -> Generator[R, None, None]:
    taken: queue.SimpleQueue[tuple[R] | None] = queue.SimpleQueue()
    room = asyncio.Semaphore(0)

    # One task owns the generator, so cancelling it ends the request at any point.
    async def pump() -> None:
        async with aclosing(items):
            async for item in items:
                taken.put((item,))
                await room.acquire()

    async def proceed() -> None:
        room.release()

    pumping = spawn(pump())
    pumping.add_done_callback(lambda _: taken.put(None))
    try:
        while one := taken.get():
            yield one[0]
            spawn(proceed())
        pumping.result()
    finally:
        pumping.cancel()


def _derive(method: Callable[Concatenate[Any, P], Any], finish: Callable[[Any], R]) -> Callable[Concatenate[Any, P], R]:
    @wraps(method)
    def derived(self: Handle[Any], /, *args: P.args, **kwargs: P.kwargs) -> R:
        return finish(method(self._inner, *args, **kwargs))

    return derived


def blocking(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, R]]) -> Callable[Concatenate[Any, P], R]:
    return _derive(method, wait)


def iterating(
    method: Callable[Concatenate[Any, P], AsyncGenerator[R, None]],
) -> Callable[Concatenate[Any, P], Generator[R, None, None]]:
    return _derive(method, iterate)


def giving(
    handle: Callable[[Any], R], method: Callable[Concatenate[Any, P], object]
) -> Callable[Concatenate[Any, P], R]:
    return _derive(method, lambda inner: handle(wait(inner) if asyncio.iscoroutine(inner) else inner))
