import schemathesis

LONGEST_WAIT_MS = 50


@schemathesis.hook
def before_call(context, case, kwargs):
    """Shortens the waits that the document allows. Invalid ones stay as they are."""
    for fields in (case.body, case.query):
        wait = fields.get("timeoutMs") if isinstance(fields, dict) else None
        if type(wait) in (int, float) and LONGEST_WAIT_MS < wait <= 86_400_000:
            fields["timeoutMs"] = LONGEST_WAIT_MS
