"""An agent for each chat. It answers one question at a time, and keeps the conversation."""

from functools import cache

import pydantic_ai
from model import choose_model
from pydantic import BaseModel, Field
from pydantic_ai.messages import ModelMessage

import quorate

REMEMBERED_TURNS = 20


class Question(BaseModel):
    id: str = Field(pattern=r"^[A-Za-z0-9-]{1,64}$")
    text: str = Field(min_length=1, max_length=100_000)


class Turn(BaseModel):
    question: Question
    answer: str
    messages: list[ModelMessage]


class Usage(BaseModel):
    tokens: int = 0


@cache
def assistant() -> pydantic_ai.Agent[None, str]:
    return pydantic_ai.Agent(choose_model(), instructions="Answer briefly, in plain text.")


@quorate.agent("chat")
class Chat(quorate.Agent[Usage]):
    @quorate.action
    async def ask(self, question: Question) -> str:
        # If this process dies, the next one finishes the call. A step that has finished does not run again.
        turn = await self.flow.step("answer", self.answer, question, retries=2)
        await self.lists.get("turns", Turn).append(turn)
        self.state.tokens += sum(one.usage.total_tokens for one in turn.messages if one.kind == "response")
        return turn.answer

    @quorate.query
    async def turns(self) -> list[Turn]:
        return [turn async for turn in self.lists.get("turns", Turn)]

    async def answer(self, question: Question) -> Turn:
        async with self.streams.get(question.id).open() as stream:
            earlier = await self.lists.get("turns", Turn).slice(-REMEMBERED_TURNS)
            history = [message for turn in earlier for message in turn.messages]
            async with assistant().run_stream(question.text, message_history=history) as run:
                async for text in run.stream_text(delta=True):
                    await stream.write(text)
                return Turn(question=question, answer=await run.get_output(), messages=run.new_messages())
