# What the container runs: a node, and the server beside it. `quorate up` reads the settings that .env explains, and
# serves health routes, metrics and the dashboard on port 9464. On SIGTERM, it stops the server and then the node.
exec quorate up --project my-app --metrics 0.0.0.0:9464 --dashboard 0.0.0.0:9464 --no-agent-events \
  -- uvicorn app:app --host "${HTTP_HOST:-127.0.0.1}" --port "${PORT:-3000}" \
  --timeout-keep-alive 75 --timeout-graceful-shutdown 15
