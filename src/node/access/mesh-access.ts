/** `mesh.access`. The code for tokens is loaded when it is first used, since many nodes have no clients. */
import * as v from 'valibot';
import { assignArguments } from '../../agents/shared/policy/arguments.ts';
import type { Access } from '../../base/access/access-control.ts';
import type { EndWorkOptions } from '../../base/access/subjects.ts';
import { ignoring, reportUnless } from '../../base/catching.ts';
import { checkCall, checked, invalid, oneOf } from '../../base/checks/arguments.ts';
import { attributionOptions } from '../../base/checks/attribution.ts';
import { QuorateError } from '../../base/errors.ts';
import { subjectOfLink } from '../../base/links/links.ts';
import { linkIn } from '../../base/links/users.ts';
import { delay } from '../../base/runtime/clock.ts';
import { accessMap } from '../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { isExpected } from '../../protocols/store/client/client.ts';
import { banPrefix } from '../../work/endings/bans.ts';
import { bansTopic } from '../../work/endings/commands.ts';
import type { Home } from '../../work/homes/homes.ts';
import { askEach } from '../../work/homes/listing.ts';
import type { OperationsLog } from '../../work/operations-log/operations-log.ts';
import { SubjectGate } from '../subjects/gate.ts';
import { groupsOf, type SubjectParts } from '../subjects/inventory.ts';
import { endWork, subjectsOver } from '../subjects/mesh-subjects.ts';
import type { Authority, AuthorityParts } from './authority.ts';
import { type MemberParts, Members } from './members.ts';
import { checkTrusted, type Trusted } from './trusted.ts';

async function noMembers(): Promise<never> {
  throw new QuorateError(
    'INVALID_OPTIONS',
    "A local mesh has no other members and no network key. Use mode: 'cluster'.",
  );
}

/** An event brings the first ban. This interval only makes up for one that was lost. */
const lookForBansMs = 60_000;

const workArgument = v.object({ work: v.optional(oneOf('cancel', 'keep')) });
const banArguments = v.object({
  ...workArgument.entries,
  ...attributionOptions,
  alarms: v.optional(oneOf('suspend', 'delete')),
});

interface AccessParts extends AuthorityParts {
  readonly operationsLog: OperationsLog;
  readonly member?: MemberParts | undefined;
  readonly subjects: Omit<SubjectParts, keyof AuthorityParts>;
}

export function accessOver(parts: AccessParts): Access {
  const providers = new Map<string, Trusted>();
  let loading: Promise<Authority> | undefined;
  const authority = (): Promise<Authority> => {
    loading ??= import('./authority.ts').then((loaded) => new loaded.Authority(parts, providers));
    return loading;
  };
  const { homes, clock, stopping, onError } = parts;
  /** A home that has granted tokens must hear of revocations while it can, even if no client comes before a cut. */
  const followIfGranted = async ({ coordination }: Home): Promise<void> => {
    const isGranted = async () => (await Array.fromAsync(coordination.map(accessMap).entries({ limit: 1 }))).length > 0;
    while (!stopping.aborted) {
      const found = await isGranted().catch(ignoring(isExpected));
      if (found !== undefined) return found ? (await authority()).follow() : undefined;
      await delay(clock, 1_000, stopping);
    }
  };
  /** Any home may have the work of a banned subject, and may be out of reach when the ban is made. */
  const followIfBanned = async (): Promise<void> => {
    const { store, coordination } = homes.root;
    const read = async () =>
      (await Array.fromAsync(coordination.map(accessMap).entries({ prefix: banPrefix, limit: 1 })))[0];
    await store.client.until({ topic: bansTopic, everyMs: lookForBansMs, read });
    await (await authority()).follow();
  };
  const { own } = homes;
  if (own !== undefined && homes.hasRoot) {
    const report = reportUnless(onError, 'following revocations', isExpected);
    homes.whenUsed(() => void followIfGranted(own).catch(report));
    followIfBanned().catch(report);
    if (parts.mirrorAccess) authority().catch(report);
  }
  if (parts.checksTokensAlone) authority().catch(reportUnless(onError, 'following revocations', isExpected));
  const endTokens = async (node: string): Promise<void> => (await authority()).rotateSigningKey({ node, graceMs: 0 });
  const members = parts.member && new Members({ ...parts, ...parts.member, endTokens });
  const isLink = (subject: string): boolean => subject === subjectOfLink(linkIn(parts.links, subject) ?? '');
  const ofSubjects = { ...parts, ...parts.subjects };
  return {
    ...subjectsOver(ofSubjects, {
      revoke: async (subject) => (await authority()).revoke({ subject }),
      passToReplicas: async (subject, onAbsent) => (await authority()).passToReplicas(subject, onAbsent),
    }),
    gate: new SubjectGate(ofSubjects),
    exclude: members?.exclude ?? noMembers,
    rotateNetworkKey: members?.rotateNetworkKey ?? noMembers,
    async assignHosts(kind, hosts) {
      const given = checked(assignArguments, { kind, hosts }, 'No hosts were assigned');
      const isCarried = await parts.policies.directory.vote(kind, given.hosts === 'any' ? [] : given.hosts);
      return { state: isCarried ? 'decided' : 'voted' };
    },
    async grant(grant, ...more: unknown[]) {
      if (typeof more[0] === 'object')
        throw invalid('grant takes one argument', { expiresInMs: 'belongs in the grant' });
      return (await authority()).grant(grant);
    },
    verify: async (token) => (await authority()).verify(token),
    async revoke(what) {
      const { work, ...whose } = { ...what } as typeof what & EndWorkOptions & { readonly subject?: string };
      const options = checkCall('revoke', workArgument, { work });
      if (work !== undefined && whose.subject === undefined)
        throw invalid('Nothing was revoked', { work: 'needs a subject' });
      await (await authority()).revoke(work === undefined ? what : whose);
      const scope = options.work === 'cancel' ? 'open' : 'unstored';
      if (whose.subject === undefined) return;
      await endWork(ofSubjects, whose.subject, { ...options, scope });
      await (await authority()).passToReplicas(whose.subject);
    },
    async ban(subject, given) {
      const { work, alarms, by, reason } = checkCall('ban', banArguments, given);
      const sparesMessages = work === undefined && isLink(subject);
      const endsAllWork = work !== 'keep' && !sparesMessages;
      if (!endsAllWork && alarms !== undefined) throw invalid('Nobody was banned', { alarms: "needs work: 'cancel'" });
      const scope = sparesMessages ? 'requests' : alarms === 'delete' ? 'alarms' : 'ban';
      const tokens = await authority();
      await tokens.ban(subject, endsAllWork);
      const recorded = parts.operationsLog.record({ verb: 'access ban', target: subject, by, reason });
      await endWork(ofSubjects, subject, { work, scope, prepare: (home) => tokens.passBan(subject, home) });
      await tokens.passToReplicas(subject);
      await recorded;
    },
    async unban(subject) {
      const tokens = await authority();
      await tokens.unban(subject);
      const onAbsent = (home: string): void =>
        ofSubjects.warn(`The home '${home}' does not answer, so it keeps the ban of '${subject}' until it is back.`);
      await askEach(groupsOf(homes), (home) => tokens.passBan(subject, home), onAbsent);
    },
    banned: async () => (await authority()).banned(),
    rotateSigningKey: async (options) => (await authority()).rotateSigningKey(options),
    trust(provider: Trusted) {
      providers.set(checkTrusted(provider), provider);
    },
  };
}
