"""A worker for the queue 'counts'. It needs QUORATE_URL, such as http://127.0.0.1:8080/v1, and QUORATE_HTTP_TOKEN."""
import contextlib, http.client, json, logging, os, threading, time, urllib.error, urllib.request

LEASE_MS = int(os.environ.get("LEASE_MS", 30_000))  # If this process dies, its task moves on after that time.
HEADERS = {"Authorization": f"Bearer {os.environ['QUORATE_HTTP_TOKEN']}", "Content-Type": "application/json"}

def work(task):  # Your work goes here. This counts up to the input, from the last note of any earlier worker.
    for count in range(task.get("note", 0) + 1, task["input"] + 1):
        time.sleep(0.1)
        post("tasks/progress", lease=task["lease"], note=count)  # Raises if the task was cancelled or is lost.
    return f"Python counted to {task['input']}"

def post(route, **body):  # Every request here is safe to repeat, so this retries until it is answered or refused.
    request = urllib.request.Request(f"{os.environ['QUORATE_URL']}/{route}", json.dumps(body).encode(), HEADERS)
    while True:
        try:
            with urllib.request.urlopen(request, timeout=15) as response:
                return json.loads(response.read() or "null")
        except (OSError, http.client.HTTPException) as error:
            if isinstance(error, urllib.error.HTTPError) and error.code < 500 and error.code != 429:
                raise ValueError(f"{route} was refused: {error.read().decode()}") from None
            logging.warning("%s failed, trying again: %s", route, error)
            time.sleep(1)

def renew(lease, ended):
    with contextlib.suppress(ValueError):  # The lease is lost. The next note or the finish reports that.
        while not ended.wait(LEASE_MS / 3000):
            post("leases/renew", lease=lease)

while True:
    if task := post("tasks/take", queue="counts", leaseMs=LEASE_MS, timeoutMs=10_000):
        threading.Thread(target=renew, args=(task["lease"], ended := threading.Event()), daemon=True).start()
        try:
            post("tasks/finish", lease=task["lease"], result=work(task))
        except Exception as error:
            logging.exception("Task %s did not finish", task["key"])
            with contextlib.suppress(ValueError):  # If the lease is lost, the task is no longer ours to fail.
                post("tasks/fail", lease=task["lease"], error=repr(error))
        ended.set()
