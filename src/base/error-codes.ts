// `npm run reference` turns this file into docs/reference/errors.md, which `quorate help CODE` prints.

/** The `code` of a `QuorateError`. Codes do not change between versions. */
export type ErrorCode =
  // Options and arguments
  /**
   * An option of `createMesh` is invalid or misspelt, so the node did not start.
   *
   * What to do: Correct the options. The message lists every mistake.
   * Data: `fields` maps each option to its problem. Some errors have `listen` instead.
   */
  | 'INVALID_OPTIONS'
  /**
   * An argument of a method or command is invalid, such as a misspelt option or a number that is out of range. Nothing
   * was sent or changed.
   *
   * What to do: Correct the call. A retry will not help.
   * Data: `fields` maps each argument to its problem. Some errors have `id`, `address` or `reason` instead.
   */
  | 'INVALID_ARGUMENT'
  /**
   * The criteria of a search for agents use an unknown field or operator, or have more than 64 conditions. A wrong
   * `scope`, `limit` or `orderBy` also has this code.
   *
   * What to do: Correct the criteria. Your own metadata fields are under `custom`.
   * Data: `problems` (a list of strings), or the `term` or `text` that could not be parsed.
   */
  | 'INVALID_CRITERIA'
  /**
   * An agent's metadata is invalid, or your `metadata` schema refused its `custom` field. The agent was not registered
   * or changed.
   *
   * What to do: Correct the fields that the message names.
   * Data: `fields` maps each field to its problem.
   */
  | 'INVALID_METADATA'
  /**
   * A value contains something that cannot be sent or stored, such as a function. Nothing was sent or changed.
   *
   * What to do: Replace the field that the message names with plain data. See docs/guide/calls.md.
   * Data: the `path` of the field, and `maxDepth` if the value is nested too deeply. Some errors have `key`, `node` or
   * `reason` instead.
   */
  | 'UNSUPPORTED_VALUE'
  /**
   * A message or a stored value has too many bytes or items. The sizes are in docs/reference/limits.md.
   *
   * What to do: Split the value, send a reference to it, or send it in pieces with the `input` of `mesh.stream`. If you
   * have lowered `calls.maxMessageBytes`, raise it on all nodes.
   * Data: the size (`bytes` or `items`) and the `limit`. If `hasRun` is true, a `mesh.coordination` command **did
   * run**, and only its result was too large, so do not repeat the change.
   */
  | 'PAYLOAD_TOO_LARGE'
  // Starting and joining
  /**
   * Another process is already listening on one of the addresses in `listen`.
   *
   * What to do: Stop that process, or choose another port. `/tcp/0` picks a free one.
   * Data: `listen`.
   */
  | 'PORT_IN_USE'
  /**
   * Another running node is using this data directory, perhaps from another container. A process that was killed leaves
   * no lock behind.
   *
   * What to do: Stop that node, or give this one its own `dataDir`.
   * Data: `path`, and `holder` with the process id and host of the other node.
   */
  | 'DATA_DIR_LOCKED'
  /**
   * The node cannot read or write its data directory, the disk is full, or a file is damaged. If the error comes from
   * `save`, `agents.start` or `agents.stop`, the change was made, but is not on disk yet.
   *
   * What to do: Follow the advice in the message. Never put back an older copy of `node.epoch` or of a validator's log.
   * See docs/operations/backups.md.
   * Data: `path` or `file`, and the system's error `code`. A damaged log has `offset` and `reason`. The `reason` is
   * `'lost'` if the node has stopped because its directory was deleted, moved or taken by another process.
   */
  | 'DATA_DIR_UNUSABLE'
  /**
   * A restore failed, or a value that has moved to the archive could not be read. The archive's bucket or folder is
   * down, slow or full, refuses the credentials, or has a damaged object. The mesh still accepts writes.
   *
   * What to do: Fix the problem that the message names, and try again. `quorate doctor` shows whether each validator
   * can reach the archive.
   * Data: `location`, `key`, and a `reason` such as `unreachable`, `denied`, `no-bucket`, `full` or `damaged`.
   */
  | 'ARCHIVE_UNAVAILABLE'
  /**
   * A key file does not hold a valid key, or other users can read it. You also get this error if the data is encrypted,
   * and the encryption key is missing or wrong.
   *
   * What to do: Run `chmod 600 FILE`, restore the file, or pass the right `encryptionKey`. If you delete `node.key`,
   * the node gets a new id.
   * Data: `file`, `mode` or `length`. For encrypted data, `reason` is `missing` or `wrong`.
   */
  | 'KEY_INVALID'
  /**
   * Two running processes have the same node key, for example because a data directory was copied. The process that
   * starts later stops. A node that has already joined keeps running, and logs an error.
   *
   * What to do: Stop one of them, or give each its own `dataDir`. If you know of no second process, treat the key as
   * stolen. See docs/operations/security.md.
   * Data: `address`, `peer`, `by` or `node`. If a lock was refused for this reason, `name` is the lock.
   */
  | 'IDENTITY_IN_USE'
  /**
   * The node at this address belongs to a mesh with a different name.
   *
   * What to do: Correct the `mesh` option or the address.
   * Data: `address`, and `by`, which says who refused: `us` or `them`.
   */
  | 'WRONG_MESH'
  /**
   * Some software is too old, in one of these ways:
   * - Two nodes run versions of Quorate that cannot share a mesh.
   * - A call needs a feature that some validators do not have yet. `reason` is then `not-upgraded`.
   * - Node.js is too old.
   * - An adapter needs another version of its framework. `package` and `needs` then say which.
   *
   * What to do: Upgrade what the message names. It also says whether all nodes must stop for that. See
   * docs/operations/upgrading.md.
   * Data: `address` and `by`, or the version of Node.js in `node`.
   */
  | 'WRONG_VERSION'
  /**
   * Two nodes have different network keys, or only one of them has a key.
   *
   * What to do: Give all nodes the same `networkKey`. If the key was rotated, use the new one.
   * Data: `address`.
   */
  | 'WRONG_NETWORK_KEY'
  /**
   * One node refused a connection with another, and the message says why. The refused node may be missing from an
   * `allow` list, banned for misbehaviour, or excluded from the mesh. A node that is stopping also refuses.
   *
   * What to do: Add the node's id to `allow` on all nodes. A ban expires by itself. An excluded node can only return
   * with a new data directory.
   * Data: `address` and `by`.
   */
  | 'NOT_ALLOWED'
  /**
   * The expected node does not answer at an address, or the connection to it was lost. The mesh keeps trying.
   *
   * What to do: Check that the node is running, that the port is open, and that no other program answers there.
   * `quorate doctor --bootstrap ADDRESS` tests an address.
   * Data: `address` and `why`, or `peer` with `protocol` or `state`.
   */
  | 'PEER_UNREACHABLE'
  /**
   * You used a mesh that has stopped, or a variable, breaker, rate limit or team that was disposed of.
   *
   * What to do: Create a new one. If you did not stop the mesh yourself, its `stopped` event gives the reason.
   * Data: `agent`, `variable`, `limit` or `id`.
   */
  | 'STOPPED'
  // Registering and finding agents
  /**
   * An agent with this id is already registered, on this node or on another.
   *
   * What to do: Choose another id, or unregister that agent first.
   * Data: `id`, and the `node` where it is registered.
   */
  | 'ALREADY_REGISTERED'
  /**
   * This node has no agent with this id. It never registered one, the agent was unregistered, or another node
   * registered the same id first.
   *
   * What to do: Register the agent again if the id is free.
   * Data: `id`.
   */
  | 'NOT_REGISTERED'
  /**
   * No reachable agent matches the criteria.
   *
   * What to do: List the agents with `registry.query`, wait for one with `registry.watch`, or relax the criteria.
   * Data: `criteria` and `excluded`.
   */
  | 'NO_MATCH'
  /**
   * A node or the mesh has reached a limit, such as the number of agents or the storage quota. Nothing was added. See
   * docs/reference/limits.md.
   *
   * What to do: Delete what you no longer need, or use more nodes. You can raise `registry.maxAgentsPerNode` and
   * `coordination.quotaBytes`.
   * Data: `limit`, and what reached it: `id`, `name`, `what`, `store`, `keys`, `bytes`, `actual` or `machine`. If the
   * validators refused, `what` and `reason` are stable codes that you can branch on.
   */
  | 'LIMIT_EXCEEDED'
  // Calls, agents and workflows
  /**
   * The message did not reach the agent, so its handler did not run. A client also gets this error while it has no
   * connection. `reason` says why:
   * - `unreachable`: The agent's node cannot be reached. Wait, or call another agent. A call by criteria has already
   *   tried another one.
   * - `connection-lost`: The connection broke before the message was sent.
   * - `deadline`: The call timed out first, after `afterMs`. Allow more time, or start more agents.
   * - `cancelled`: You cancelled the call, or its parent call.
   * - `stopped`: A node stopped while the message was waiting. Call another agent.
   *
   * A request to a linked site or hub gets `link-down` while the link is down. A client gets `offline` without a
   * connection, and `token` if its token function fails. `out-of-turn` means that a request names a call as `after`
   * that this node has not taken, so send that one first.
   *
   * What to do: Send the message again. That is always safe.
   * Data: `agent`, `reason`, and `node` if it is known.
   */
  | 'NOT_DELIVERED'
  /**
   * The message was refused before the handler ran. `reason` says why:
   * - `no-such-agent`: No agent has this id. Check the id, or wait for the agent with `registry.watch`.
   * - `no-such-method`: The agent has no method with this name. Names that begin with `_` are private.
   * - `invalid-message`: The message does not match the agent's schema. `issues` lists the problems, each with a `path`
   *   and a `message`.
   * - `mailbox-full`: Too many messages are waiting for the agent (`calls.mailboxSize`). Call less often, or start more
   *   agents.
   * - `overloaded`: Too many requests are in flight between two nodes, or are waiting for the validators, or a durable
   *   call would not be answered in time. Slow down, and wait for `data.retryAfterMs` if it is set.
   * - `draining`: The agent's node is shutting down. Call another agent. A call by criteria does that by itself.
   * - `stream-limit`: This node has too many streamed calls open, in total or to the agent's node. Close some.
   * - `agent-gone`: The agent was unregistered while the message was waiting. Call another agent.
   * - `agent-deleted`: The agent was deleted while the message was waiting. Sending it again starts a new agent.
   * - `circuit-open`: A circuit breaker is open. Wait for `retryAfterMs`, or give the breaker fallback agents.
   * - `rate-limited`: A rate limit is used up. Wait for `retryAfterMs`.
   *
   * A `mesh.coordination` command is refused with `two-groups` if the mesh has two groups of validators, and yours has
   * to give way. Choose one as described in docs/operations/validators.md. A change of validators is refused with
   * `early` while they still record earlier changes. With `declined`, a healthy agent will not do what the message
   * asks, or A2A cannot carry it. That agent's handler may have run.
   *
   * What to do: Follow the advice for the reason. It is safe to send the message again.
   * Data: `agent`, `reason`, and `node` if it is known.
   */
  | 'REJECTED'
  /**
   * The message was sent, but no answer came back. The handler may have run, or may still be running. `reason` says
   * what happened:
   * - `deadline`: The call timed out after `afterMs`.
   * - `connection-lost`: The connection broke.
   * - `unreachable`: The agent's node became unreachable.
   * - `cancelled`: You cancelled the call, and the handler was notified.
   * - `agent-gone`: The agent was unregistered while the handler was running.
   * - `moved`: The agent has moved, and its previous node does not answer.
   * - `stopped`: A node stopped while the handler was running.
   * - `reply-lost`: The handler finished, but its reply could not be sent.
   * - `stalled`: Nobody read the streamed reply for 120 s.
   * - `overloaded`: The unread items of streamed replies took more than 128 MiB.
   *
   * A `mesh.coordination` command that was sent may have run, or may still run. It gets `no-quorum` if too few
   * validators answered, `session-forgotten` if they no longer have its reply, and `switched` if this node has changed
   * to another group. A lock (`unconfirmed`) or a name (`unproved`) that was granted too late is released
   * automatically.
   *
   * A request over a link gets `ended` if the link's grant changed meanwhile. A stored call or its result can be lost
   * to an operator (`discarded`), a restore (`restored`) or a change of device (`replaced`).
   *
   * What to do: Find out whether it ran, by asking the agent or reading the state. Repeat a call only if it has an
   * `idempotencyKey`.
   * Data: `agent`, `reason`, and `node` if it is known. A command has `reason` and the data of `NO_QUORUM`.
   */
  | 'UNKNOWN_OUTCOME'
  /**
   * Your own code failed, in one of these places:
   * - An agent's handler threw an error.
   * - The last attempt of a workflow step threw an error.
   * - The writer of a durable stream ended it with an error.
   * - The reducer of a state machine threw an error. Its state did not change.
   *
   * What to do: Look at `cause`, which is the error that your code threw. Its stack is logged on the node that ran the
   * code. If `reason` is `streamed-reply`, the handler returned a stream, so call it with `stream()`.
   * Data: `agent` and `method`, with the `name`, `message`, `code` and `data` of the thrown error. A step has `step`
   * and the run's `id`, and a state machine has `machine`.
   */
  | 'HANDLER_FAILED'
  /**
   * `firstGood`, `majority`, `weighted`, `median` or `judged` could not combine the answers of several agents. No
   * answer was good, there was no majority, or the judge chose none. `cause` is the first call that failed.
   *
   * What to do: Ask more agents, use `by` to compare only the part that matters, or let a judge choose among
   * `data.answers`.
   * Data: `answers` lists each `agent` and `value`, and `failed` maps agents to error codes. `retryAfterMs` is set if
   * rate limits or breakers blocked every call.
   */
  | 'UNDECIDED'
  /**
   * The mesh has given up on starting this agent. It failed too often, or it was stopped or called `done()` while it
   * was starting.
   *
   * What to do: Find its last error in `cause` or in `mesh.agents.list()`. Fix that, and start the agent again.
   * Data: `id`, `kind` and `error`.
   */
  | 'AGENT_FAILED'
  /**
   * A workflow run failed, was cancelled, or is stuck. If it has ended, its finished steps that have an `undo` were
   * undone. A run also fails when its process has died 16 times in a row.
   *
   * What to do: Read `data.error` and the output of `quorate workflows show RUN`. Fix the cause, and start another run.
   * If the run is stuck, resume it instead.
   * Data: `id`, `workflow`, `state` (`failed`, `cancelled` or `stuck`), and `error` with a `name`, `message` and
   * `code`. After repeated crashes, the `cause` has `reason: 'crashes'`, the step's number in `call`, the step in
   * `was`, and the number of crashes in `losses`. A stuck run has these three in its own data.
   */
  | 'WORKFLOW_FAILED'
  // Validators and coordination
  /**
   * The operation needs the validators, which are the nodes that store the mesh's state. This node did not find any in
   * time.
   *
   * What to do: Check that `bootstrap` leads to a running mesh. If the mesh is new, start the hosts in `waitingFor`. If
   * all nodes are in `hybrid` mode, use `scope: 'home'`, or start a node with `mode: 'cluster'`. See
   * docs/operations/deploy.md.
   * Data: the nodes that were `asked`, and `afterMs`. A node that may create the mesh lists the addresses that it is
   * `waitingFor`.
   */
  | 'NO_VALIDATORS'
  /**
   * Too few validators are answering, so the mesh cannot store changes. The operation did not run. Three special cases
   * have a `reason`:
   * - `value-not-stored`: The upload of a large value stalled.
   * - `value-unavailable`: None of the validators that have a large value is answering.
   * - `not-converted`: The validators are waiting for one of them to convert its data after an upgrade.
   *
   * What to do: Restart the validators listed in `silent`, or replace those that are lost for good. It is safe to
   * repeat the operation. See docs/operations/validators.md.
   * Data: `validators`, `f`, `needed`, `answering`, `silent` and `afterMs`, or `reason`. A listing or a deletion that
   * spans homes has `absent`: the names of those that did not answer.
   */
  | 'NO_QUORUM'
  /**
   * The validator in this process has stopped, for example because its disk is full. The process keeps running, and
   * uses the other validators.
   *
   * What to do: Follow the advice in the message. See docs/operations/validators.md.
   * Data: `reason`, and `file` if a file is the cause.
   */
  | 'VALIDATOR_FAILED'
  /**
   * One of your state machines cannot be used yet, because some validators do not define it. A validator also reports
   * this error when it cannot run because its own process lacks a machine that the mesh uses.
   *
   * What to do: Give all validators the same `coordination.machines`, and wait for the machine's `ready()`.
   * Data: `name`, `version`, the `active` version, and the validators that it is `waitingFor`.
   */
  | 'STATE_MACHINE_MISSING'
  /**
   * A certificate does not prove what it claims. `reason` says why:
   * - `malformed`: It cannot be read.
   * - `other-group`: It is not from the group of validators that you trust.
   * - `other-epoch`: Its history of validator changes does not lead to the validators that it names.
   * - `broken-succession`: A change of validators is missing from that history, or is not properly signed.
   * - `too-few-signatures`: Fewer than f + 1 validators signed it.
   * - `repeated-signature`: One validator is counted twice.
   * - `foreign-signature`: One of the signers is not a validator.
   * - `forged-signature`: A signature is false.
   *
   * With `not-a-decision` or `not-an-auction`, the certificate is valid, but proves something else. With `other-host`,
   * a participant or its node is not among those that you expect.
   *
   * What to do: Do not act on it. Ask another node for the certificate.
   * Data: `reason`.
   */
  | 'CERTIFICATE_INVALID'
  /**
   * You asked for a result, such as that of a vote or an auction, that does not exist yet.
   *
   * What to do: Wait for the result first.
   * Data: `id`, if it is known.
   */
  | 'NOT_SETTLED'
  /**
   * The thing that you named does not exist, such as a task, run, agent, variable, proposal or open question. You also
   * get this error if a durable stream is deleted while you read it.
   *
   * What to do: Check the id. The mesh forgets finished work some time after it has ended.
   * Data: `id`, `name`, `key`, `agent`, `agents`, `variable`, `breakers` or `wanted`. For a run, `open` lists its open
   * questions.
   */
  | 'NOT_FOUND'
  /**
   * Something with this id already exists, and has different options or a different input.
   *
   * What to do: Choose another id, or pass the same options and input everywhere.
   * Data: `id`, `name`, or a task's `key`. For a lock, semaphore or election, `sort` and `permits` describe the
   * existing one, and `askedSort` and `asked` describe your request.
   */
  | 'ALREADY_EXISTS'
  /**
   * The caller is not allowed to do this. These are the usual cases:
   * - A client's grant does not cover the request. `reason` is `not-granted`, and `need` says what is missing.
   * - A client's token is not accepted. `reason` is `token`, `expired` or `revoked`, or `subject` if a renewed token is
   *   for another user.
   * - A person rejected a workflow's request for approval, or the run has already ended.
   * - An agent is not a participant of a vote, has already voted, or runs on another node.
   * - A node that is not a validator voted on a change of validators.
   *
   * What to do: Give a client a new token with the grant that it needs. In a workflow, catch the error to handle a
   * rejection. Otherwise, send the request from the agent's own node, or from a validator.
   * Data: `reason`, and `id`, `agent`, `node`, `outcome` or `state`. An approval also has `name`, `by` and `note`.
   */
  | 'NOT_PERMITTED'
  /**
   * A proposal has too few participants for its voting rule. To tolerate f malicious participants, the Byzantine rule
   * needs 3f + 1.
   *
   * What to do: Add participants, or lower `f`.
   * Data: `minimum`, `actual` and `f`.
   */
  | 'TOO_FEW_PARTICIPANTS'
  /**
   * The operation did not finish in time, and has stopped waiting. For a durable stream, `reason` is `silent` if
   * nothing arrived, or `abandoned` if its writer died and no other took over.
   *
   * What to do: Raise `timeoutMs`. `quorate lock show NAME` shows who holds a lock, and `quorate claims` shows who has
   * claimed which files.
   * Data: `name` and `afterMs`. A lock has its `holder` and `token`, and a claim also has the holder's `paths`,
   * `purpose`, `agent` and `owner`. At a barrier, `withdrawn: false` means that your arrival may still count until its
   * lease ends.
   */
  | 'TIMED_OUT'
  /**
   * You no longer hold a lock, task, permit or leadership, so another process may have it now. This error is not about
   * a client's access grant. `reason` says what happened:
   * - `lease-ended`: This process could not renew the lease in time, perhaps because it was paused.
   * - `expired`: The lease ran out, because no renewal arrived in time.
   * - `released`: You have already released it.
   * - `withdrawn`: It was taken away, for example because the task was cancelled.
   * - `waiting`: It has since been granted again.
   * - `stopped`: The mesh has stopped.
   * - `unknown`: The validators have no record of it.
   *
   * A client gets `node-lost` if the node that held its lease is gone. The writer of a durable stream gets `replaced`,
   * `interrupted` or `deleted`.
   *
   * What to do: Stop the work that it protected, and acquire it again before you continue.
   * Data: `name`, `token` and `reason`.
   */
  | 'GRANT_LOST'
  /**
   * A request has an outdated fencing token. Its sender no longer owns the lock, workflow run or durable stream.
   *
   * What to do: Refuse the request.
   * Data: the request's `token`, and the `highest` token that has been seen.
   */
  | 'STALE_TOKEN'
  /**
   * The request conflicts with the current state, in one of these ways:
   * - A value has changed since you read it.
   * - Someone else has bid more in an auction.
   * - A `strict` rate limit is already in use with a different rate or burst.
   * - A durable stream cannot be used in this way. `reason` is `is-topic`, `has-writer`, `closed` or `restart`.
   * - A document that you want to forget is still open, or one node refuses another's changes to it.
   * - An agent cannot wake, because the mesh refuses its `home`. `reason` is `home`, and the message says what to do.
   * - Two nodes have monitors with the same id and different options. This is only logged.
   *
   * What to do: Read the current state, and decide again.
   * Data: `key`, `expected` and `actual`. A bid has `minimum` and `highest`, and a monitor has `id` and `node`.
   */
  | 'CONFLICT'
  /**
   * The barrier will not open, because a participant was lost or the deadline has passed. Every participant that is
   * waiting gets this error.
   *
   * What to do: Arrive again to start the next round, or give up.
   * Data: `name`, `generation`, `reason` (`lost`, `deadline` or `below-minimum`), `arrived`, `missing` and
   * `missingUnnamed`.
   */
  | 'BARRIER_BROKEN'
  // Variables and rate limits
  /**
   * A variable does not allow this value, so nothing changed. For a durable stream, your offset is no longer available:
   * items that you had not read have expired, or were lost in a restore.
   *
   * What to do: Set an allowed value, or define a number with `outOfRange: 'clamp'`. To skip the lost items of a
   * stream, read after `firstOffset`.
   * Data: `variable` and `value`, with `min`, `max` and `step`, with `choices`, or with `issues`.
   */
  | 'OUT_OF_RANGE'
  /**
   * Two definitions of the same thing do not match:
   * - The code of a workflow has changed, so a run that started earlier cannot continue.
   * - A variable is defined differently on another node, or elsewhere in this process. The definition that most nodes
   *   use wins, and values from the other nodes are ignored.
   * - Two nodes give a rate limit different options. This is only logged.
   *
   * What to do: Use the same definition everywhere, or give the new one a higher `version`. For a workflow, then
   * `resume` the run.
   * Data: A run has `id`, `workflow`, the step's number in `call`, and what the step `was` and now `is`. A variable has
   * `variable`, `version`, `node`, and a `difference` list of `field`, `here` and `there`. A rate limit has `limit`.
   */
  | 'DEFINITION_CONFLICT'
  /**
   * A rate limit or budget is used up, and the request could not wait long enough. It consumed no tokens. A call to an
   * agent that a limit protects fails with `REJECTED` instead.
   *
   * What to do: Try again after `retryAfterMs`, ask for fewer tokens, or raise the limit. If the `total` is used up,
   * `retryAfterMs` is the time until the next period.
   * Data: `limit`, `retryAfterMs`, and `why`: `busy`, `queue-full`, `total-spent`, `paused`, or `no-answer` if the
   * validators did not respond. A client gets the `reason` `client-limit` if it exceeds the limits of its grant, or
   * `unread` if it leaves too many replies unread.
   */
  | 'RATE_LIMITED'
  // The command line
  /**
   * The command found no running node on this machine, or found nodes of several meshes. You also get this error if the
   * node is suspended, or too busy to answer.
   *
   * What to do: Start a node with `quorate up`, or call `serveControl(mesh)` from `quorate/admin` in your program. If
   * several are running, choose one with `--node`.
   * Data: `directory`, `path`, `wanted`, `nodes` or `silent`.
   */
  | 'CONTROL_UNAVAILABLE';
