/**
 * Operations on variables. Reading a variable has no side effects. Writing one that the node's application has not
 * defined makes the node adopt the other nodes' definition, until it is withdrawn or the node stops.
 */

import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { Value } from '../../base/value.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, numberFrom, option, timeout, wholeFrom } from '../field.ts';
import { plainValue } from '../json.ts';
import { listed, needs, type Operation, operation } from '../operation.ts';
import * as replies from '../replies.ts';
import { paint } from '../text.ts';
import { ageAnswer, ageReply, describeAge } from './mirror-age.ts';
import { context, name, parsedFor, valueOrWord } from './variable-fields.ts';
import {
  describeChange,
  describeExplanation,
  describeVariables,
  describeWrite,
  type VariableAnswer,
  type VariableDefinition,
  type VariableRow,
  type WriteAnswer,
} from './variable-text.ts';

type Variables = Mesh['variables'];
type Observed = ReturnType<Variables['observe']>;
type Write = Awaited<ReturnType<ReturnType<Variables['adopt']>['set']>>;

/** The ordered map in which agreed values are kept (docs/protocol/variables.md). */
const agreementsMap = 'quorate/variables';
/** How long to wait for the validators' reply, and then again for this node's own watch to catch up. */
const agreementWaitMs = 2_000;
const lookAgainMs = 20;
/** The number of agreed values that are read concurrently. One node may announce 1,000 variables. */
const atOnce = 100;
/** The default of `historySize`. So many of the largest values still fit into a reply. */
const maxPlotted = 100;

const writing = {
  timeoutMs: timeout(),
  ifVersion: option('--if-version <n>', 'only if this is the latest agreed version (0: none)', wholeFrom(0)),
};

export const variables: readonly Operation[] = [
  operation({
    name: 'variables list',
    access: listed('variables', 'name'),
    reply: replies.list(replies.variable),
    isReading: true,
    summary: 'list the variables of all running nodes, with their values',
    isDefault: true,
    input: {},
    run: (mesh, _, { signal }) => list(mesh, signal),
    text: describeVariables,
  }),
  operation({
    name: 'variables get',
    access: needs('read', 'variables', 'name'),
    reply: replies.explainedVariable,
    isReading: true,
    summary: 'print the value; with --json, all details',
    input: { name, context },
    run: (mesh, input, { signal }) => get(mesh, input, signal),
    text: ({ variable }) => `${plainValue(variable.value)}\n`,
    json: ({ variable }) => [variable],
  }),
  operation({
    name: 'variables explain',
    access: 'local',
    isReading: true,
    summary: 'explain the value: the share of each contribution, or the trials and scores of each choice',
    input: { name, context },
    async run(mesh, input, { signal }) {
      const answer = await get(mesh, input, signal);
      // The dashboard plots the history.
      using variable = mesh.variables.observe(input.name);
      return { ...answer, history: variable.history(maxPlotted), now: Date.now() };
    },
    text: describeExplanation,
    json: ({ variable, explanation }) => [{ name: variable.name, ...explanation }],
  }),
  operation({
    name: 'variables mirror',
    access: needs('read', 'variables', 'name'),
    reply: ageReply,
    isReading: true,
    summary: "at a linked site, say how old the copy of the hub's variable is",
    input: { name },
    async run(mesh, input) {
      using variable = mesh.variables.observe(input.name);
      return ageAnswer(variable.mirror);
    },
    text: describeAge,
  }),
  operation({
    name: 'variables watch',
    access: needs('read', 'variables', 'name'),
    reply: replies.variableChange,
    isReading: true,
    summary: 'print the value, and then each change, until Ctrl-C',
    input: { name },
    isEndless: true,
    async *run(mesh, { name: wanted }, { signal }) {
      // The watch ends if the node's application defines the variable in the meantime. Observe it again then.
      while (!signal.aborted) {
        using variable = mesh.variables.observe(wanted);
        const changes = variable.watch({ signal });
        const { value, version } = variable;
        yield { type: 'value' as const, name: wanted, value, version, at: Date.now() };
        for await (const next of changes) yield { type: 'change' as const, name: wanted, ...next };
      }
    },
    text: describeChange,
  }),
  operation({
    name: 'variables set',
    help: `
This and 'variables coordinate' also work through a node that does not define
the variable. That node then contributes until you run
'variables withdraw'. A variable whose definition includes code, such as a
composite, needs a node that defines it.`,
    access: needs('write', 'variables', 'name'),
    reply: replies.variableWrite,
    summary:
      "set this node's contribution to a variable, or the value of a strong variable; exit code 6 if agents have not acknowledged",
    input: {
      name,
      value: argument('<value>', 'JSON, or plain text', valueOrWord),
      ...writing,
      weight: option(
        '--weight <w>',
        'the weight of the contribution, from 0 to the maximum of the variable (default 1)',
        numberFrom(0),
      ),
    },
    async run(mesh, { name: wanted, value, ...options }, { signal }): Promise<WriteAnswer> {
      const written = await change(mesh, { name: wanted, value }, (variable, chosen) =>
        variable.set(chosen, { ...options, signal }),
      );
      const isAgreed = mesh.variables.status().some((one) => one.name === wanted && one.sync === 'strong');
      return { ...written, isAgreed };
    },
    text: describeWrite,
    outcome,
  }),
  operation({
    name: 'variables coordinate',
    access: needs('write', 'variables', 'name'),
    reply: replies.variableWrite,
    help: `
A variable that learns deletes its trials, and starts again from this value. It
then tries a harmful choice afresh. To prevent that, use 'variables disable' or
'variables pin', which keep the trials.`,
    summary:
      'agree on one value for all nodes (default: the current value); exit code 6 if agents have not acknowledged',
    input: { name, value: argument('[value]', 'JSON, or plain text', valueOrWord), ...writing },
    async run(mesh, { name: wanted, value, ...options }, { signal }): Promise<WriteAnswer> {
      const written = await change(mesh, { name: wanted, value }, (variable, chosen) =>
        variable.coordinate({ ...options, ...(chosen !== undefined && { value: chosen }), signal }),
      );
      const learns = announcedHere(mesh, wanted)?.rule === 'learning';
      return { ...written, isAgreed: true, ...(learns && { learns }) };
    },
    text: describeWrite,
    outcome,
  }),
  operation({
    name: 'variables withdraw',
    access: needs('write', 'variables', 'name'),
    reply: replies.withdrawn,
    summary: "withdraw this node's contribution",
    input: { name },
    run: (mesh, { name: wanted }) => withdraw(mesh, wanted),
    text: ({ withdrawn }, _, { name: wanted }) =>
      `${withdrawn ? 'withdrawn' : paint.dim(`This node had contributed nothing to '${wanted}'.`)}\n`,
  }),
];

/** Returns the definition of the variable that applies to this node, if there is one. */
function announcedHere(mesh: Mesh, name: string): VariableDefinition | undefined {
  return (
    mesh.variables.announced().find((one) => one.name === name && one.zone === undefined) ?? ofThisNodeAlone(mesh, name)
  );
}

/** Returns the definition of a variable with scope 'node', which is not announced to other nodes. */
function ofThisNodeAlone(mesh: Mesh, name: string): VariableDefinition | undefined {
  const status = mesh.variables.status().find((one) => one.name === name);
  if (status === undefined) return undefined;
  const { kind, scope, sync, rule, definedVersion } = status;
  const unshared = { zone: undefined, otherVersions: [], conflicts: [], isAgreed: false, obstacle: undefined };
  return {
    name,
    kind,
    scope,
    sync,
    rule,
    definedVersion,
    terms: {},
    definedBy: [mesh.id],
    here: 'defined',
    ...unshared,
  };
}

/** Returns the row of a variable; without `variable` the row has no value. */
function rowOf(
  terms: VariableDefinition,
  variable: Observed | undefined,
  explanation = variable?.explain(),
): VariableRow {
  return {
    ...terms,
    value: explanation?.value,
    source: explanation?.source,
    version: variable?.version ?? 0,
    agreed: variable?.agreed,
    contributions: explanation?.learnt?.trials ?? explanation?.counted.length ?? 0,
    ignored: explanation?.ignored.length ?? 0,
    ...((explanation?.brakes?.length || explanation?.floors) && { brakes: explanation.brakes }),
    ...(explanation?.floors && { floors: explanation.floors }),
    conflict: variable?.conflict?.message,
  };
}

function withShownVersion(mesh: Mesh, row: VariableRow): VariableRow {
  if (row.otherVersions.length === 0 || row.here === undefined) return row;
  const own = mesh.variables.status().find(({ name }) => name === row.name)?.definedVersion;
  return own === undefined || own === row.definedVersion ? row : { ...row, shownVersion: own };
}

/** Observes a variable, waits for its agreed value, and calls `show`. Throws if the validators do not answer. */
async function look<T>(
  mesh: Mesh,
  terms: VariableDefinition,
  signal: AbortSignal,
  show: (variable: Observed) => T | Promise<T>,
): Promise<T> {
  using variable = mesh.variables.observe(terms.name);
  if (terms.rule === 'learning') await variable.get();
  else if (terms.here === undefined && (terms.sync === 'strong' || terms.isAgreed)) {
    const map = mesh.coordination.map(agreementsMap);
    const found = await map.get(terms.name, { signal, timeoutMs: agreementWaitMs });
    const until = performance.now() + agreementWaitMs;
    // The wait needs a deadline, because this node never shows an agreed value that is invalid.
    while (found !== undefined && variable.agreed === undefined && !signal.aborted && performance.now() < until) {
      await new Promise((resolve) => setTimeout(resolve, lookAgainMs));
    }
  }
  return await show(variable);
}

async function list(mesh: Mesh, signal: AbortSignal): Promise<VariableRow[]> {
  const announced: readonly VariableDefinition[] = mesh.variables.announced();
  const names = new Set(announced.filter(({ zone }) => zone === undefined).map((one) => one.name));
  const alone = mesh.variables
    .status()
    .flatMap((one) => (names.has(one.name) ? [] : (ofThisNodeAlone(mesh, one.name) ?? [])));
  const all = [...announced, ...alone];
  const rows: VariableRow[] = [];
  for (let at = 0; at < all.length && !signal.aborted; at += atOnce) {
    const some = all.slice(at, at + atOnce).map((terms) => shownRow(mesh, terms, signal));
    rows.push(...(await Promise.all(some)));
  }
  return rows;
}

/**
 * Returns a variable's row, with any error in the row so that the other variables are still listed. The definition may
 * be invalid, the variable may be gone, or the validators may not answer.
 */
async function shownRow(mesh: Mesh, terms: VariableDefinition, signal: AbortSignal): Promise<VariableRow> {
  if (terms.here === undefined && terms.obstacle !== undefined) return rowOf(terms, undefined);
  try {
    return await look(mesh, terms, signal, (variable) => withShownVersion(mesh, rowOf(terms, variable)));
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    return rowOf({ ...terms, obstacle: error.message }, undefined);
  }
}

interface Reading {
  readonly name: string;
  readonly context?: string;
}

async function get(mesh: Mesh, { name: wanted, ...within }: Reading, signal: AbortSignal): Promise<VariableAnswer> {
  const terms = announcedHere(mesh, wanted);
  if (terms === undefined) mesh.variables.observe(wanted); // Throws an error with advice.
  return look(mesh, terms as VariableDefinition, signal, async (variable) => {
    // `explain` shows the latest fit of a context, and `get` waits for a fresh one.
    if (within.context !== undefined) await variable.get(within);
    const explanation = variable.explain(within);
    return { variable: withShownVersion(mesh, rowOf(terms as VariableDefinition, variable, explanation)), explanation };
  });
}

/** Returns this node's variable, and adopts it if needed. Adopts it again if a newer version has been defined. */
function takePart(mesh: Mesh, name: string): { readonly variable: ReturnType<Variables['adopt']>; adopted: boolean } {
  const before = announcedHere(mesh, name);
  if (before?.here === 'adopted') {
    const own = mesh.variables.status().find((one) => one.name === name);
    if (own !== undefined && own.definedVersion < before.definedVersion) mesh.variables.get(name)?.[Symbol.dispose]();
  }
  return { variable: mesh.variables.adopt(name), adopted: before?.here === undefined };
}

interface Change {
  readonly name: string;
  readonly value?: Value;
}

/** Parses the value and writes it with `write`. */
async function change(
  mesh: Mesh,
  { name: wanted, value: typed }: Change,
  write: (variable: ReturnType<Variables['adopt']>, value: Value) => Promise<Write>,
): Promise<Write & { readonly name: string; readonly adopted: boolean }> {
  const { variable, adopted } = takePart(mesh, wanted);
  try {
    return { name: wanted, adopted, ...(await write(variable, parsedFor(variable, typed))) };
  } catch (error) {
    // Undo the adoption after a rejected write. If the outcome is unknown, keep it so that the write can spread.
    if (adopted && !isQuorateError(error, 'UNKNOWN_OUTCOME')) variable[Symbol.dispose]();
    throw error;
  }
}

function outcome({ unacknowledged }: WriteAnswer): 'notInTime' | undefined {
  return unacknowledged.length === 0 ? undefined : 'notInTime';
}

interface Withdrawn {
  readonly name: string;
  readonly withdrawn: boolean;
  /** Whether the node has also dropped its adoption of the variable. */
  readonly left: boolean;
}

async function withdraw(mesh: Mesh, wanted: string): Promise<Withdrawn> {
  const terms = announcedHere(mesh, wanted);
  const variable = mesh.variables.get(wanted);
  if (terms === undefined && variable === undefined) mesh.variables.observe(wanted); // Throws an error with advice.
  if (variable === undefined) return { name: wanted, withdrawn: false, left: false };
  const { counted, ignored } = variable.explain();
  const withdrawn = [...counted, ...ignored].some(({ node }) => node === mesh.id);
  const left = terms?.here === 'adopted';
  // If the application defined the variable, keep the definition and withdraw only the contribution.
  variable.withdraw();
  if (left) variable[Symbol.dispose]();
  return { name: wanted, withdrawn, left };
}
