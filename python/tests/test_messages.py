"""The message types of frameworks, as states, items of lists and arguments."""

import copy
from dataclasses import field, make_dataclass

import pytest
from pydantic import create_model
from states import woken

from quorate._storing import lossless
from quorate._types import convert, schema_of
from quorate._values import dumps, loads

pytestmark = pytest.mark.slow

CALL = {"id": "c1", "type": "function", "function": {"name": "search", "arguments": "{}"}}


@pytest.fixture(params=["dataclass", "model", "argument"])
def returned(request):
    def through(messages, kind):
        if request.param == "argument":
            assert lossless(messages, list[kind], "item") is messages
            assert schema_of(list[kind])["type"] == "array"
            return convert(loads(dumps(messages)), list[kind])
        if request.param == "model":
            state = create_model("Chat", messages=(list[kind], []))()
        else:
            state = make_dataclass("Chat", [("messages", list[kind], field(default_factory=list))])()
        state.messages += copy.deepcopy(messages)
        return woken(woken(state)).messages

    return through


def test_requests_of_openai(returned):
    from openai.types.chat import ChatCompletionMessageParam

    messages = [
        {"role": "system", "content": "Be brief."},
        {"role": "user", "content": [{"type": "text", "text": "Hi", "cache_control": {"type": "ephemeral"}}]},
        {"role": "assistant", "content": None, "tool_calls": [CALL], "reasoning": "unknown to the SDK"},
        {"role": "tool", "tool_call_id": "c1", "content": "found"},
    ]
    assert returned(messages, ChatCompletionMessageParam) == messages


def test_replies_of_openai(returned):
    from openai.types.chat import ChatCompletion

    message = {"role": "assistant", "content": None, "tool_calls": [CALL], "reasoning": "unknown to the SDK"}
    choice = {"index": 0, "finish_reason": "tool_calls", "message": message}
    sent = {"id": "1", "object": "chat.completion", "created": 1, "model": "m", "choices": [choice]}
    [reply] = returned([ChatCompletion.construct(**sent)], ChatCompletion)
    assert reply.to_dict() == sent
    assert reply.choices[0].message.tool_calls[0].function.name == "search"


def test_requests_and_replies_in_one_list(returned):
    from openai.types.chat import ChatCompletionMessage, ChatCompletionMessageParam

    reply = ChatCompletionMessage(role="assistant", tool_calls=[CALL])
    messages = [{"role": "user", "content": "Hi"}, reply, {"role": "assistant", "content": "Hello"}]
    assert returned(messages, ChatCompletionMessageParam | ChatCompletionMessage) == messages


def test_items_of_the_agents_sdk(returned):
    from agents import TResponseInputItem

    text = {"type": "output_text", "text": "Hello", "annotations": [], "logprobs": []}
    items = [
        {"role": "user", "content": "Hi"},
        {"role": "user", "content": [{"type": "input_text", "text": "Hi"}]},
        {"type": "reasoning", "id": "r1", "summary": [{"type": "summary_text", "text": "Hm"}]},
        {"type": "function_call", "call_id": "c1", "name": "search", "arguments": "{}", "provider_data": {"a": 1}},
        {"type": "function_call_output", "call_id": "c1", "output": "found"},
        {"type": "message", "id": "m1", "role": "assistant", "status": "completed", "content": [text]},
    ]
    assert returned(items, TResponseInputItem) == items


async def test_history_of_pydantic_ai(returned):
    from pydantic_ai import Agent, BinaryContent, ImageUrl, ModelRetry
    from pydantic_ai.messages import ModelMessage, ModelMessagesTypeAdapter, ModelRequest, ModelResponse

    agent, tries = Agent("test", instructions="Be brief."), []

    @agent.tool_plain
    def search(query: str) -> dict:
        tries.append(query)
        if len(tries) == 1:
            raise ModelRetry("Again.")
        return {"scores": [1.0]}

    files = [
        BinaryContent(b"\xff\0", media_type="application/pdf", identifier="mine"),
        BinaryContent(b"\xff\0", media_type="image/png"),
        ImageUrl("https://example.com/a", media_type="image/png"),
    ]
    messages = (await agent.run(["Hi", *files])).all_messages()
    for kind in ModelMessage, ModelRequest | ModelResponse:
        history = returned(messages, kind)
        assert history[1:] == messages[1:]
        assert ModelMessagesTypeAdapter.dump_json(history) == ModelMessagesTypeAdapter.dump_json(messages)
    assert (await agent.run("More", message_history=history)).output
