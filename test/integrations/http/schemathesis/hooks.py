"""Changes valid requests into other valid ones that get further. Invalid fields stay as they are."""

import schemathesis

LONGEST_WAIT_MS = 50
NAMES = ("agent", "id", "key", "map", "name", "purpose", "queue", "workflow")


@schemathesis.hook
def before_call(context, case, kwargs):
    for fields in (case.body, case.query):
        if not isinstance(fields, dict):
            continue
        wait = fields.get("timeoutMs")
        if type(wait) in (int, float) and LONGEST_WAIT_MS < wait <= 86_400_000:
            fields["timeoutMs"] = LONGEST_WAIT_MS
        # With one name for all, later requests find what earlier ones have made.
        for name in NAMES:
            if fields.get(name) == "":
                fields[name] = "echo"
