"""A checkpointer and a store for LangGraph. Needs the extra `quorate[langgraph]`."""

try:
    from ._saver import MeshSaver
    from ._store import MeshStore
except ImportError as error:
    error.add_note("quorate.langgraph needs LangGraph. Install the extra quorate[langgraph].")
    raise

__all__ = ["MeshSaver", "MeshStore"]
