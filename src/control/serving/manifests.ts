/** A *manifest* describes one thing that a client serves. They arrive in the field `offers` (docs/protocol/serving.md). */
import * as v from 'valibot';

const name = v.pipe(v.string(), v.minLength(1), v.maxLength(256));
const number = v.exactOptional(v.number());
const flag = v.exactOptional(v.boolean());
/** Valibot would take a list for an object. */
const notAList = <Schema extends v.GenericSchema>(schema: Schema) =>
  v.intersect([
    v.pipe(
      v.unknown(),
      v.check((given) => !Array.isArray(given), 'must be an object'),
    ),
    schema,
  ]);
const fields = notAList(v.record(v.string(), v.any()));
const patches = v.exactOptional(v.array(name));
const chain = v.exactOptional(v.strictObject({ maxDepth: number, maxCalls: number }));
const description = v.exactOptional(v.string());
/** The task keys, runs or agents whose work the client still has from a lost session. */
const resumes = v.exactOptional(v.pipe(v.array(v.string()), v.maxLength(20_000)));

const ofAgents = {
  name,
  resumes,
  description,
  capabilities: v.exactOptional(v.array(v.string())),
  timeoutMs: number,
  concurrency: v.exactOptional(v.pipe(v.number(), v.integer(), v.minValue(1))),
  /** An agent that is a plain function has one method, whose name is empty. */
  methods: notAList(
    v.record(
      v.string(),
      notAList(v.strictObject({ description, inputSchema: v.exactOptional(fields), streams: flag, durable: flag })),
    ),
  ),
};

export const manifestSchema = v.variant('type', [
  v.strictObject({ type: v.literal('agent'), ...ofAgents }),
  v.strictObject({
    type: v.literal('kind'),
    ...ofAgents,
    idleMs: v.number(),
    deleteAfterIdleMs: number,
    keepMs: number,
    rebalance: flag,
    retryMessages: v.exactOptional(v.strictObject({ retries: v.number(), backoffMs: number })),
    /** Clients of 0.6.0 may say `zone` for `byKey`. */
    home: v.exactOptional(v.picklist(['byKey', 'spread', 'zone'])),
    stateVersion: number,
    chain,
    patches,
    initialState: v.exactOptional(fields),
    /** The state fields that watchers see, each with its default value. */
    publish: v.exactOptional(fields),
    /** The state fields by which the agents are found, likewise. */
    metadata: v.exactOptional(fields),
    /** These options of `defineAgent`. A client of 0.6.0 may leave them out, which opens all methods. */
    access: v.exactOptional(v.strictObject(v.entriesFromList(['clients', 'serverOnly', 'sharedCalls'], v.array(name)))),
    retryQueries: v.exactOptional(v.array(name)),
    /** The names of the rounds that its agents answer. */
    answers: v.exactOptional(v.array(name)),
    votes: flag,
    bids: flag,
    onDelete: flag,
  }),
  v.strictObject({
    type: v.literal('workflow'),
    name,
    version: number,
    since: number,
    concurrency: number,
    keepMs: number,
    waitingInMemory: number,
    optimistic: flag,
    /** Ignored: clients of the last release send it. */
    namedKeys: flag,
    chain,
    patches,
    resumes,
  }),
  v.strictObject({ type: v.literal('queue'), name, concurrency: number, resumes }),
]);
export type Manifest<Type = string> = Extract<v.InferOutput<typeof manifestSchema>, { type: Type }>;

/** Manifests with the same key share one definition on a node. */
export const keyOfManifest = (manifest: Manifest): string =>
  `${manifest.type} ${'version' in manifest ? manifest.version : 1} ${manifest.name}`;
