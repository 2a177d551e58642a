"""The web server. Each of its processes also hosts the chats, and any of them can stream any answer."""

import logging
import pathlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

from chat import Chat, Question
from fastapi import Depends, FastAPI, Path
from fastapi.responses import FileResponse
from login import check_login, user_of

import quorate

mesh = quorate.connect(project="my-app", start=True)  # Reads .env, and starts this machine's node or joins it.
mesh.host(Chat)
check_login()


async def own_chat(
    name: Annotated[str, Path(pattern=r"^[A-Za-z0-9-]{1,64}$")], user: Annotated[str, Depends(user_of)]
) -> str:
    """Return the key of a chat. It begins with its user, so nobody reaches another's."""
    return f"{user}/{name}"


ChatKey = Annotated[str, Depends(own_chat)]


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with mesh, mesh.serving():
        yield


app = FastAPI(lifespan=lifespan)


@app.get("/")
def page() -> FileResponse:
    return FileResponse(pathlib.Path(__file__).with_name("index.html"))


@app.get("/chats/{name}")
async def history(chat: ChatKey) -> list[dict[str, str]]:
    turns = await mesh.agents.get(Chat, chat).turns()
    return [{"id": turn.question.id, "text": turn.question.text, "answer": turn.answer} for turn in turns]


@app.post("/chats/{name}")
async def ask(chat: ChatKey, question: Question) -> AsyncIterator[dict[str, str]]:
    """Stream the answer as lines of JSON. Sending the same question again reads the same answer."""
    try:
        run = await mesh.agents.get(Chat, chat).ask.options(idempotency_key=question.id).start(question)
        if (await run.status()).ended_at is None:  # A stream is deleted a day after its end.
            async for entry in mesh.streams.get(f"chat/{chat}/{question.id}", str).read():
                yield {"type": entry.type, "text": entry.value or ""}
        yield {"type": "done", "text": await run.result()}
    except quorate.NotDeliveredError, quorate.UnknownOutcomeError:
        raise  # The response breaks off, and the page asks again.
    except quorate.QuorateError:
        logging.exception("Question %s has no answer.", question.id)
        yield {"type": "failed", "text": "The answer has failed. The server's log says why."}
