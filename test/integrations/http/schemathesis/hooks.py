import itertools

import schemathesis

LONGEST_WAIT_MS = 50
numbers = itertools.count()


@schemathesis.hook
def before_call(context, case, kwargs):
    """Shortens waits, and gives each request its own key, or most would get 422. Invalid ones stay as they are."""
    key = (case.headers or {}).get("Idempotency-Key")
    if isinstance(key, str) and key.isalnum() and len(key) < 200:
        case.headers["Idempotency-Key"] = f"{key}-{next(numbers)}"
    for fields in (case.body, case.query):
        wait = fields.get("timeoutMs") if isinstance(fields, dict) else None
        if type(wait) in (int, float) and LONGEST_WAIT_MS < wait <= 86_400_000:
            fields["timeoutMs"] = LONGEST_WAIT_MS
