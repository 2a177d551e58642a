"""The model that .env names. Your provider's own package can take the place of this file."""

import json
import os
import re
from urllib.request import Request, urlopen

KEY = os.environ.get("MODEL_KEY", "")
URL = os.environ.get("MODEL_URL", "").rstrip("/")
NAME = os.environ.get("MODEL_NAME") or "gpt-5-mini"
IS_SCRIPTED = not KEY and not URL


def summarize(text: str) -> str:
    """Return one sentence. The scripted model takes the first."""
    if IS_SCRIPTED:
        return re.split(r"(?<=[.!?])\s", text)[0]
    messages = [
        {"role": "system", "content": "Summarize the text in one sentence."},
        {"role": "user", "content": text},
    ]
    request = Request(
        f"{URL or 'https://api.openai.com/v1'}/chat/completions",
        json.dumps({"model": NAME, "messages": messages}).encode(),
        {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json"},
    )
    with urlopen(request, timeout=60) as response:
        return str(json.load(response)["choices"][0]["message"]["content"])
