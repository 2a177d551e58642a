"""A STAND-IN FOR YOUR LOGIN. Every visitor is the same user, so it refuses to start where strangers could reach it."""

import os

from fastapi import Request


def check_login() -> None:
    """Raise in production, and beyond loopback. Empty this function once `user_of` is a real login."""
    is_local = os.environ.get("HTTP_HOST", "") in ("", "localhost", "127.0.0.1", "::1")
    is_public = os.environ.get("NODE_ENV") == "production" or not is_local
    if is_public and os.environ.get("STAND_IN_LOGIN") != "true":
        raise RuntimeError("login.py lets anybody in. Replace it, or set STAND_IN_LOGIN=true for a demo.")


async def user_of(request: Request) -> str:
    """Return the user who is signed in. Yours will check a session cookie, and raise `HTTPException(401)` without one.

    The name must have no slash, since it begins the keys of the user's chats.
    """
    return "guest"
