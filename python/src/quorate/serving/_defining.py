"""The decorators that make definitions. They need no connection, and check at once what they can."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal, NotRequired, TypedDict, Unpack

from .._definition import Code, Definition, marked
from .._fields import Duration, given, milliseconds, refuse_unknown
from .._signature import Signature
from .._storing import check_storable
from .._types import convert
from .._values import ordered
from ._agents import (
    ANSWERS,
    ON_DELETE,
    Agent,
    Coroutines,
    is_durable,
    is_invited,
    methods_of,
    require_async,
    state_type,
)


class MessageRetries(TypedDict):
    retries: int
    backoff: NotRequired[Duration]


class ChainLimits(TypedDict, total=False):
    max_depth: int
    max_calls: int


class AgentOptions(TypedDict, total=False):
    capabilities: Sequence[str]
    description: str | None
    timeout: Duration | None
    concurrency: int | None
    idle: Duration | None
    delete_after_idle: Duration | None
    keep: Duration | None
    home: Literal["byKey", "spread"] | None
    rebalance: bool
    retry_messages: MessageRetries | None
    initial_state: object
    publish: Sequence[str]
    metadata: Sequence[str]
    patches: Sequence[str] | None
    chain: ChainLimits | None
    state_version: int | None
    migrate: Callable[[Any, int], Any] | None


class WorkflowOptions(TypedDict, total=False):
    version: int
    since: int | None
    concurrency: int | None
    keep: Duration | None
    waiting_in_memory: int | None
    optimistic: bool
    chain: ChainLimits | None
    patches: Sequence[str] | None


_OF_ANY_AGENT = {"capabilities", "description", "timeout", "concurrency"}


def agent(
    name: str,
    *,
    clients: Sequence[str] = (),
    server_only: Sequence[str] = (),
    shared_calls: Sequence[str] = (),
    retry_queries: bool | Sequence[str] = True,
    **options: Unpack[AgentOptions],
) -> Callable[[Code], Code]:
    """Define an agent, for `mesh.host` and `mesh.agents.get`.

    A subclass of `Agent` exists for each key. A function or another class has the id `name`, and no stored state.
    Callers reach the methods that are marked as an `action` or a `query`.

    A single parameter gets the message, converted to its annotation. Several parameters, or keyword-only ones, get
    its fields. If the message is an object, the annotations and the docstring describe a tool for models. Pydantic
    must be 2.11 or newer, which the extra `pydantic` installs.

    A generator streams its reply. A plain `def` runs in a thread, and an awaitable that it returns is awaited on
    your loop. An exception reaches the caller with its type and message, but a client with a grant only if it is a
    `PublicError`. The logger `quorate` gets the traceback.

    The host's grant needs `serve` on the agent, or for a subclass of `Agent` on the prefix `KIND/`.

    Args:
        clients: The methods that a client may call if its grant covers the agent. Default: none. A grant with
            `methods` allows exactly those instead, and a connection without a grant may call all.
        server_only: The methods that no grant opens.
        shared_calls: The actions whose calls every client of the agent may see. Default: each sees only its own.
        retry_queries: The queries of an `Agent` that are tried again elsewhere when their host or a client's connection
            is lost. Default: all. Leave out one that has effects. Its caller then gets `UnknownOutcomeError`.
        timeout: How long callers wait, unless they say otherwise. Default: a minute.
        concurrency: How many calls run at once in each process, or how many queries for each key. Default 64.
        idle: When an agent for a key falls asleep. Default: 30 seconds.
        delete_after_idle: Deletes an agent with all that it owns once nobody has used it for this long, as in
            `timedelta(days=30)`. A query is use too, and an agent with open work or alarms stays. Default: never.
        keep: How long an ended action and its idempotency key are kept, at least a minute. Default: a week.
        home: Where the agents live. With `"byKey"` it is the home that begins the key, as in `shop-7/3`, and with
            `"spread"` one that is chosen at first use. It is served in the home of the host's node.
        rebalance: Lets busy agents move to a node that has begun to host them, which loses their attributes.
            Default: an agent gets there when it next wakes.
        retry_messages: Tries a one-way message again if its action fails, as in `{"retries": 5, "backoff": 2}`. The
            options are those of a step. The sender's later messages wait for a retry. Default: 3 retries.
        initial_state: Default: the defaults of the state's class, or an empty dict.
        publish: The fields of the state that watchers may see.
        metadata: The fields of the state by which searches find the agent, also while it sleeps. Criteria name them
            below `custom`.
        chain: As in `workflow`.
        patches: As in `workflow`, for all actions together.
        state_version: Raise it when the state changes its shape. Older code then refuses it. Default 1. A new field
            needs only a default, and older code keeps the fields that it does not know.
        migrate: Gets an earlier state as plain data, and its version, and returns the state in today's shape. It may
            run several times, and must give the same. Watchers and searches see its result after the next action.
    """
    access = {"clients": clients, "serverOnly": server_only, "sharedCalls": shared_calls}
    _check_agent(name, options, *access.values())
    return lambda code: marked(code, _with_retries(_define_agent(name, code, options, access), retry_queries))


def workflow(name: str, **options: Unpack[WorkflowOptions]) -> Callable[[Coroutines], Coroutines]:
    """Define a workflow, for `mesh.host` and `mesh.workflows.start`: an `async def` that takes a `Flow` and its input.

    The host's grant needs `serve` on the workflow, and `start` on children that it does not serve.

    Args:
        version: Raise it when you change the steps. Default 1.
        since: The oldest version whose runs this code can continue.
        concurrency: How many of its steps run at once through one node. Default: 100 for each process.
        keep: How long a run is kept after its end. Default: a week.
        waiting_in_memory: How many more runs than `concurrency` one node keeps loaded. The others wait in storage.
            Default: up to 2,000.
        optimistic: Go on before a step's result is stored. A crash may then repeat up to 32 more steps.
        chain: Limits the chains of calls that pass through it, as in `{"max_depth": 20, "max_calls": 500}`. A run
            beyond a limit fails before its code runs, and is not retried. Default: a `max_depth` of 10,000.
        patches: The names of all changes that this code has or had behind `flow.patched`. A run that has taken another
            is `stuck` until some code lists it. You need the list once you have deleted the line of a patch. Default:
            no list, and a run is `stuck`, before any effect, at a patch that this code does not ask for.
    """
    check_name(name)
    return lambda code: marked(code, define_workflow(name, code, options))


def worker(queue: str, *, concurrency: int = 1) -> Callable[[Code], Code]:
    """Define what gets the input of each task and returns its result, for `mesh.host` and `mesh.tasks`.

    `quorate.current()` has the rest of the task. `concurrency` is for each process. The host's grant needs `work` on
    the queue.
    """
    check_name(queue)
    return lambda code: marked(code, define_worker(queue, code, concurrency))


def check_name(name: object) -> None:
    if not isinstance(name, str):
        raise TypeError('This decorator needs a name. Write it as in @quorate.agent("name").')


def _check_agent(name: str, options: AgentOptions, *lists: Sequence[str]) -> None:
    check_name(name)
    refuse_unknown("agent", options, AgentOptions)
    if (home := options.get("home")) not in (None, "byKey", "spread"):
        raise ValueError(f"home cannot be {home!r}. Pass 'byKey' or 'spread', and name the home in the key.")
    for names in (*lists, *map(options.get, ("capabilities", "publish", "metadata"))):
        if isinstance(names, str):
            raise TypeError(f"An option that takes several names got '{names}'. Put the name into a list.")
    if (options.get("state_version") or 1) > 1 and not options.get("migrate"):
        raise TypeError(f"'{name}' could not read its earlier states. From state_version 2 on, pass migrate.")
    if (migrate := options.get("migrate")) and not options.get("state_version"):
        raise TypeError(f"migrate of '{name}' would never run. Pass state_version=2 for the first change of the state.")
    if migrate and (not callable(migrate) or inspect.iscoroutinefunction(migrate)):
        raise TypeError(f"migrate of '{name}' must return at once. Write it as 'def migrate(state, version)'.")


def define_workflow(
    name: str, code: Callable[..., Any], options: WorkflowOptions, *, is_lenient: bool = False
) -> Definition:
    refuse_unknown("workflow", options, WorkflowOptions)
    require_async(code)
    version = options.get("version", 1)
    offer = given(
        type="workflow",
        name=name,
        version=version,
        since=options.get("since") or version,
        concurrency=options.get("concurrency"),
        keepMs=milliseconds(options.get("keep")),
        waitingInMemory=options.get("waiting_in_memory"),
        optimistic=options.get("optimistic") or None,
        chain=_chain_limits(options.get("chain")),
        patches=_patch_list(options.get("patches")),
    )
    return Definition(offer, {"": Signature(code, 1)}, is_lenient=is_lenient)


def define_worker(queue: str, code: Callable[..., Any], concurrency: int) -> Definition:
    return Definition({"type": "queue", "name": queue, "concurrency": concurrency}, {"": Signature(code)})


def _define_agent(
    name: str, code: Callable[..., Any], options: AgentOptions, access: Mapping[str, Sequence[str]]
) -> Definition:
    kind = code if inspect.isclass(code) else None
    methods = methods_of(kind) if kind else {"": Signature(code)}
    summary = kind and inspect.cleandoc(kind.__doc__ or "").partition("\n\n")[0]
    offer = given(
        type="agent",
        name=name,
        capabilities=list(options.get("capabilities", ())),
        description=options.get("description") or summary or None,
        timeoutMs=milliseconds(options.get("timeout")),
        concurrency=options.get("concurrency"),
        methods={
            key: one.describe() | {"durable": is_durable(one.function)}
            for key, one in methods.items()
            if not is_invited(key)
        },
    )
    if kind and issubclass(kind, Agent):
        definition = Definition(offer, methods, kind, state_type(kind), options.get("migrate"))
        offer |= _kind_fields(definition, options) | {"access": _checked_access(offer, access)}
        return definition
    has_durable = any(is_durable(one.function) for one in methods.values())
    of_kinds = [value for key, value in {**options, **access}.items() if key not in _OF_ANY_AGENT]
    if has_durable or any(value not in (None, (), []) for value in of_kinds):
        raise TypeError(
            "Actions, answers, voters, bidders and all options but "
            f"{', '.join(sorted(_OF_ANY_AGENT))} need an agent for each key. "
            f"Make '{name}' a subclass of quorate.Agent."
        )
    return Definition(offer, methods, plain_class=kind)


def _with_retries(definition: Definition, wanted: bool | Sequence[str]) -> Definition:
    offer = definition.offer
    if isinstance(wanted, str) or not isinstance(wanted, bool | Sequence):
        raise TypeError(f"retry_queries cannot be {wanted!r}. Pass True, or a list of the names of queries.")
    if not wanted or (wanted is True and offer["type"] != "kind"):
        return definition
    if offer["type"] != "kind":
        raise TypeError(f"retry_queries needs an agent for each key. Derive '{offer['name']}' from quorate.Agent.")
    queries = {name for name, method in offer["methods"].items() if not method["durable"]}
    names = queries if wanted is True else set(wanted)
    if unknown := names - queries:
        raise TypeError(f"'{offer['name']}' has no query '{min(unknown)}'. Leave it out of retry_queries.")
    offer["retryQueries"] = sorted(names)
    return definition


def _kind_fields(definition: Definition, options: AgentOptions) -> dict[str, Any]:
    initial, idle = options.get("initial_state"), options.get("idle")
    publish, metadata = options.get("publish", ()), options.get("metadata", ())
    first = convert({}, definition.state_type, "state") if initial is None else initial
    check_storable(first, definition.state_type, "state")
    return given(
        type="kind",
        idleMs=milliseconds(30 if idle is None else idle),
        deleteAfterIdleMs=milliseconds(options.get("delete_after_idle")),
        keepMs=milliseconds(options.get("keep")),
        home=options.get("home"),
        rebalance=options.get("rebalance") or None,
        retryMessages=_message_retries(options.get("retry_messages")),
        initialState=None if initial is None else ordered(initial, [*publish, *metadata]),
        patches=_patch_list(options.get("patches")),
        chain=_chain_limits(options.get("chain")),
        stateVersion=options.get("state_version"),
        publish=_fields_of(first, publish),
        metadata=_fields_of(first, metadata),
        answers=sorted(name.removeprefix(ANSWERS) for name in definition.methods if name.startswith(ANSWERS)) or None,
        votes="$vote" in definition.methods or None,
        bids="$bid" in definition.methods or None,
        onDelete=ON_DELETE in definition.methods or None,
    )


def _message_retries(options: MessageRetries | None) -> dict[str, Any] | None:
    if options is None:
        return None
    if not isinstance(options, Mapping) or set(options) - {"backoff"} != {"retries"}:
        raise TypeError(f'retry_messages must be like {{"retries": 5, "backoff": 2}}, not {options!r}.')
    return given(retries=options["retries"], backoffMs=milliseconds(options.get("backoff")))


def _chain_limits(limits: ChainLimits | None) -> dict[str, Any] | None:
    if limits is None:
        return None
    refuse_unknown("chain", limits, ChainLimits)
    return given(maxDepth=limits.get("max_depth"), maxCalls=limits.get("max_calls"))


def _patch_list(names: Sequence[str] | None) -> list[str] | None:
    if isinstance(names, str):
        raise TypeError(f"patches takes several names, but got '{names}'. Put the name into a list.")
    return None if names is None else sorted(names)


def _fields_of(state: Any, names: Sequence[str]) -> dict[str, object] | None:
    return {name: state.get(name) if isinstance(state, dict) else getattr(state, name) for name in names} or None


def _checked_access(offer: dict[str, Any], access: Mapping[str, Sequence[str]]) -> dict[str, list[str]]:
    methods = offer["methods"]
    if unknown := {name for names in access.values() for name in names} - methods.keys():
        raise TypeError(f"'{offer['name']}' has no action or query '{min(unknown)}'. It has {', '.join(methods)}.")
    if both := {*access["clients"]} & {*access["serverOnly"]}:
        raise TypeError(f"'{min(both)}' is in clients and in server_only. Leave it out of one of them.")
    return {option: sorted(names) for option, names in access.items()}
