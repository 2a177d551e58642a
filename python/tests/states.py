"""Saves and wakes states without a node."""

import quorate
from quorate._definition import Definition
from quorate._values import dumps, loads
from quorate.serving._state import State


def opened(annotation, stored=None):
    definition = Definition({"name": "kind"}, {}, quorate.Agent, annotation)
    return State("kind/key", stored or {}, definition)


def saved(state):
    return loads(dumps(state.to_store()))


def woken(value, annotation=None):
    state = opened(annotation or type(value))
    state.value = value
    return opened(annotation or type(value), saved(state)).value
