/** Asks every member for its findings, or its recent or hung runs. Nothing of this travels until somebody asks. */
import * as v from 'valibot';
import { isQuorateError } from '../../base/errors.ts';
import type { MeshActivity, MeshFindings, SilentNode, Survey } from '../../base/reporting/activity.ts';
import { surveyId } from '../../base/reporting/activity.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import type { Member, Members } from '../../protocols/membership/membership.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import { activitySchema, sumOfActivities } from './node-activity.ts';

interface SurveyParts {
  readonly self: string;
  readonly membership: Pick<Members, 'members'>;
  readonly messaging: Pick<LocalMessaging, 'callAt'>;
}

const timeoutMs = 3_000;

const aboutSchema = v.object({ sort: v.picklist(['kind', 'workflow', 'chain']), name: v.string() });

const amount = v.pipe(v.number(), v.finite(), v.minValue(0));
const haltedSchema = v.array(
  v.object({
    sort: v.picklist(['step', 'undo', 'code', 'cancel', 'task', 'queue', 'tick', 'run', 'message']),
    ...v.entriesFromList(['name', 'example'], v.string()),
    ...v.entriesFromList(['count', 'ageMs'], amount),
    steps: v.exactOptional(v.array(v.string())),
    usualMs: v.exactOptional(amount),
    why: v.exactOptional(v.string()),
  }),
);

/** A newer node may have levels and details that this one does not know. Its findings still count. */
const findingSchema = v.pipe(
  v.object({
    check: v.string(),
    level: v.fallback(v.picklist(['ok', 'warn', 'fail']), 'warn'),
    found: v.string(),
    advice: v.optional(v.unknown()),
    since: v.optional(v.unknown()),
    about: v.optional(v.unknown()),
    halted: v.optional(v.unknown()),
  }),
  v.transform(
    ({ advice, since, about, halted, ...finding }): Finding => ({
      ...finding,
      ...(typeof advice === 'string' && { advice }),
      ...(typeof since === 'number' && Number.isFinite(since) && { since }),
      ...(v.is(aboutSchema, about) && { about }),
      ...(v.is(haltedSchema, halted) && { halted }),
    }),
  ),
);
const findingsSchema = v.pipe(v.array(findingSchema), v.maxLength(100));
const idsSchema = v.array(v.string());

export class MeshSurvey implements Survey {
  readonly #parts: SurveyParts;

  constructor(parts: SurveyParts) {
    this.#parts = parts;
  }

  async activity(signal?: AbortSignal): Promise<MeshActivity> {
    const all = await Promise.all(this.#members.map((member) => this.#ask(member, 'activity', activitySchema, signal)));
    const answers = all.flatMap((one) => ('answer' in one ? [one.answer] : []));
    return { ...sumOfActivities(answers), silent: all.filter((one) => 'why' in one) };
  }

  async findings(signal?: AbortSignal): Promise<MeshFindings> {
    const others = this.#members.filter(({ id }) => id !== this.#parts.self);
    const all = await Promise.all(others.map((member) => this.#ask(member, 'findings', findingsSchema, signal)));
    const nodes = all.flatMap((one) => ('answer' in one ? [{ node: one.node, findings: one.answer }] : []));
    return { nodes, silent: all.filter((one) => 'why' in one) };
  }

  async haltedRuns(signal?: AbortSignal): Promise<string[]> {
    const all = await Promise.all(this.#members.map((member) => this.#ask(member, 'haltedRuns', idsSchema, signal)));
    return all.flatMap((one) => ('answer' in one ? one.answer : []));
  }

  get #members(): Member[] {
    return this.#parts.membership.members().filter(({ state }) => state !== 'left' && state !== 'removed');
  }

  async #ask<Answer>(
    { id: node, state, version }: Member,
    method: keyof Survey,
    schema: v.GenericSchema<unknown, Answer>,
    signal: AbortSignal | undefined,
  ): Promise<SilentNode | { readonly node: string; readonly answer: Answer }> {
    if (state === 'unreachable') return { node, why: 'it is unreachable' };
    try {
      const options = { method, timeoutMs, ...(signal && { signal }) };
      const parsed = v.safeParse(schema, await this.#parts.messaging.callAt(node, surveyId, undefined, options));
      return parsed.success ? { node, answer: parsed.output } : { node, why: 'its answer is malformed' };
    } catch (error) {
      signal?.throwIfAborted();
      if (!isQuorateError(error)) throw error;
      const { reason = error.code } = error.data;
      return {
        node,
        why:
          reason === 'no-such-agent' ? `it has no reports, with quorate ${version}` : `the request failed: ${reason}`,
      };
    }
  }
}
