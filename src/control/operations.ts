/**
 * The table of all operations of a running node, used by the command line, the control socket and the HTTP API. To add
 * an operation, declare it in the `operations` folder. If it is in a new file, also list it here.
 */

import { QuorateError } from '../base/errors.ts';
import { featureGroups } from '../features/operations.ts';
import type { Mesh } from '../node/mesh.ts';
import { atSites } from './at-sites.ts';
import type { CommandGroup } from './command-group.ts';
import { withLog } from './logged-operations.ts';
import { checkInput, type Operation, type OperationContext } from './operation.ts';
import { access } from './operations/access.ts';
import { agents, agentsList } from './operations/agents.ts';
import { readState } from './operations/agreed-state.ts';
import { atoms } from './operations/atoms.ts';
import { auctions } from './operations/auctions.ts';
import { barrier } from './operations/barrier.ts';
import { barriers } from './operations/barriers.ts';
import { breakers } from './operations/breakers.ts';
import { call, calls } from './operations/call.ts';
import { claims } from './operations/claims.ts';
import { doctor } from './operations/doctor.ts';
import { documents } from './operations/documents.ts';
import { forGranted } from './operations/granted.ts';
import { homes } from './operations/homes.ts';
import { infrastructure } from './operations/infrastructure.ts';
import { keyedAgents } from './operations/keyed-agents.ts';
import { leases } from './operations/leases.ts';
import { locks } from './operations/locks.ts';
import { log } from './operations/log.ts';
import { endMember, members } from './operations/members.ts';
import { proposals } from './operations/proposals.ts';
import { rateLimits } from './operations/rate-limits.ts';
import { schedules } from './operations/schedules.ts';
import { scoped } from './operations/scope.ts';
import { search } from './operations/search.ts';
import { serving } from './operations/serving.ts';
import { status } from './operations/status.ts';
import { storage } from './operations/storage.ts';
import { streams } from './operations/streams.ts';
import { drain, supervision } from './operations/supervision.ts';
import { tasks } from './operations/tasks.ts';
import { dashboard, top } from './operations/top.ts';
import { validators } from './operations/validators.ts';
import { variableBrakes } from './operations/variable-brakes.ts';
import { variableChoices } from './operations/variable-choices.ts';
import { defineVariable, forgetVariable } from './operations/variable-definitions.ts';
import { variableTrials } from './operations/variable-trials.ts';
import { variables } from './operations/variables.ts';
import { votes } from './operations/votes.ts';
import { watch } from './operations/watch.ts';
import { workflows } from './operations/workflows.ts';

const ofFeatures = (section: CommandGroup['section']): Operation[] =>
  featureGroups.flatMap((group) => (group.section === section ? group.operations : []));

const declared: Readonly<Record<string, readonly Operation[]>> = {
  'Nodes:': [status, doctor, top, dashboard, members, endMember, ...validators, drain, log],
  'Homes and sites:': [...homes, ...ofFeatures('mesh')],
  'Access:': [...access, ...forGranted(operationNamed)],
  'Agents:': [
    agents,
    agentsList,
    search,
    ...keyedAgents,
    ...supervision,
    ...ofFeatures('agents'),
    call,
    ...calls,
    ...serving,
    watch,
  ],
  'Settings and limits:': [
    ...variables,
    ...variableBrakes,
    ...variableChoices,
    ...variableTrials,
    defineVariable,
    forgetVariable,
    ...infrastructure,
    ...breakers,
    ...rateLimits,
  ],
  'Coordination:': [
    ...locks,
    ...claims,
    ...leases,
    ...[...atoms, barrier, ...barriers, ...proposals, ...votes, ...auctions].map(scoped),
  ],
  'Work and data:': [
    ...tasks.map(scoped),
    ...workflows,
    ...ofFeatures('workflows'),
    ...ofFeatures('work'),
    ...schedules,
    ...streams,
    ...documents,
    scoped(storage),
    readState,
  ],
};

/** The operations, under the headings of `quorate --help`. That takes the common commands out of their groups. */
export const operationsByHeading: typeof declared = Object.fromEntries(
  Object.entries(declared).map(([heading, all]) => [heading, all.map(atSites).map(withLog)]),
);

/** The descriptions of the command groups. */
export const groups: Readonly<Record<string, string>> = {
  access: 'grant and revoke access, and rotate keys',
  homes: 'show the sites, regions and shards in which agents live',
  tasks: 'add, inspect and manage tasks and their queues',
  validators: 'show and change the validators',
  counters: 'delete shared counters',
  map: 'read and write shared key-value maps',
  votes: 'votes, for clients',
  barriers: 'barriers, for clients',
  auction: 'run auctions among agents',
  workflows: 'start, inspect, approve and manage workflow runs',
  schedules: 'start work at set times, like cron',
  streams: 'list, read and delete durable streams',
  documents: 'Yjs documents, for clients',
  serving: 'code that runs in clients',
  leases: 'what HTTP clients hold',
  variables: 'show and change shared variables',
  breakers: 'list, reset and trip circuit breakers',
  limits: 'list and resume rate limits',
  ...Object.fromEntries(featureGroups.flatMap(({ name, summary }) => (summary ? [[name, summary]] : []))),
};

const operations: ReadonlyMap<string, Operation> = new Map(
  Object.values(operationsByHeading)
    .flat()
    .map((operation) => [operation.name, operation]),
);

/** Reports whether an operation is read-only. Returns false for an unknown name. */
export const isReading = (name: string): boolean => operations.get(name)?.isReading === true;

/**
 * Runs an operation for an external caller, and yields its replies. Throws `INVALID_ARGUMENT` for an unknown name or
 * invalid input.
 */
export async function* ask(
  mesh: Mesh,
  name: string,
  input: unknown,
  context: OperationContext,
): AsyncGenerator<unknown, void> {
  const operation = operationNamed(name);
  const answer = operation.run(mesh, checkInput(operation, input), context);
  if (answer instanceof Promise) yield await answer;
  else yield* answer;
}

function operationNamed(name: string): Operation {
  const operation = operations.get(name);
  if (operation === undefined) {
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `This node has no operation '${name}'. It has ${[...operations.keys()].join(', ')}. Does it run a different version from the caller?`,
    );
  }
  return operation;
}
