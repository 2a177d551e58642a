/** Serves the operators of the hub, within the site's offer. A site loads this with their first request. */

import { allows } from '../../../../base/access/grant.ts';
import { ignoring } from '../../../../base/catching.ts';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import type { Operand } from '../../../../base/links/operations.ts';
import { subjectFrom } from '../../../../base/links/users.ts';
import type { Sort } from '../../../../base/selection/conditions.ts';
import { invalidCriteria } from '../../../../base/selection/criteria.ts';
import { describeThrown } from '../../../../base/thrown.ts';
import { answersPrefix } from '../../../../work/workflows/journal/rows/asked.ts';
import type { WorkflowStatus } from '../../../../work/workflows/workflows.ts';
import type { BulkVerb } from '../../../bulk/api/changes.ts';
import { verbs } from '../../../bulk/node/verbs/verbs.ts';
import type { SelectionCount, SelectionPage, UnreadableItems } from '../../../selections/api/selection.ts';
import type { Scope } from '../../../selections/node/sites.ts';
import { bothUnreadable } from '../../../selections/node/unreadable.ts';
import type { LinkGrant } from '../../api/mesh-links.ts';
import type { LinkContext } from '../../wire/links.ts';
import { errorForPeer } from '../calls/errors.ts';
import type { InputOf, ReplyOf } from '../calls/requests.ts';
import { clientOf } from '../calls/serving.ts';
import { offerOf, operates, operatesAll } from '../peer.ts';
import { covers, ownerOf } from './consent.ts';
import type { OperatingParts } from './parts.ts';
import { fullPageBytes, type giveCommand, type giveTurn, type readPage } from './requests.ts';

const notGranted = (text: string): QuorateError => new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted' });
const noConsent = "The site's offer lacks 'operate' for this. Ask its operator.";

/** One request of the hub. */
export class OperatorRequest {
  readonly #parts: OperatingParts;
  readonly #context: LinkContext;
  readonly #offer: LinkGrant;

  constructor(parts: OperatingParts, context: LinkContext) {
    this.#parts = parts;
    this.#context = context;
    this.#offer = offerOf(context.peer.grant, parts.homes);
    if (!operates(this.#offer)) throw notGranted(noConsent);
  }

  async page({ of, where, after, limit, options }: InputOf<typeof readPage>): Promise<SelectionPage<object>> {
    const selection = this.#parts.selections[of]({ scope: this.#scope(of) }, where);
    const items: object[] = [];
    let next = after;
    let unreadable: UnreadableItems | undefined;
    do {
      const range = { after: next, limit: limit - items.length, signal: this.#context.signal };
      const page = await selection.page({ ...options, ...range }).catch(this.#withoutHints);
      items.push(...page.items);
      next = page.next;
      unreadable = bothUnreadable(unreadable, page.unreadable);
    } while (next !== undefined && items.length < limit && encodeValue(items).length < fullPageBytes);
    return { items, next, ...(unreadable && { unreadable }) };
  }

  count({ of, where, after, limit, options }: InputOf<typeof readPage>): Promise<SelectionCount> {
    const selection = this.#parts.selections[of]({ scope: this.#scope(of) }, where);
    return selection.count({ ...options, after, limit, signal: this.#context.signal }).catch(this.#withoutHints);
  }

  async change({
    verb,
    where,
    user,
    by,
    reason,
    id,
    after,
    pace,
    ...asked
  }: InputOf<typeof giveTurn>): Promise<object> {
    const { bulk, access, links } = this.#parts;
    const { peer, signal } = this.#context;
    if (!Object.hasOwn(verbs, verb)) throw new QuorateError('WRONG_VERSION', `This release has no verb '${verb}'.`);
    const { requestsPerSecond, storedBytes, openWork } = peer.principal.limits;
    if (after !== undefined && (storedBytes ?? openWork) !== undefined)
      await access.gate.stateLimits(
        { ...peer.principal, home: links.site as string },
        { verb: 'call', resource: 'agents', name: '' },
      );
    const options = {
      ...asked.options,
      perSecond: Math.min(asked.perSecond, requestsPerSecond),
      subject: subjectFrom(peer.name, user),
      by: subjectFrom(peer.name, by),
      reason,
    };
    const turn = { id, after, pace, signal, scope: this.#scope(verbs[verb as BulkVerb].source.vocabulary.sort, user) };
    const changes = await bulk.load();
    return changes.changeForHub({ verb: verb as BulkVerb, where, options }, turn).catch(this.#withoutHints);
  }

  async command({ name, input, by, reason }: InputOf<typeof giveCommand>): Promise<ReplyOf<typeof giveCommand>> {
    const { peer, signal } = this.#context;
    const run = await this.#parts.operations();
    const permit = (operand: Operand): Promise<void> => this.#permit(operand);
    try {
      const [value] = await Array.fromAsync(
        run(name, input, { by: subjectFrom(peer.name, by), reason, signal, permit }),
      );
      return { value };
    } catch (error) {
      signal.throwIfAborted();
      const isShown = isQuorateError(error) && operatesAll(this.#offer);
      return { error: isShown ? describeThrown(error) : errorForPeer(error, input) };
    }
  }

  #isInHome(name: string): boolean {
    const { homes } = this.#parts;
    return homes.known(name) === homes.own;
  }

  /** A change for a `user` is that of a client, which may call only what a kind opens to clients. */
  #scope(sort: Sort, user?: string): Scope {
    const offer = { ...this.#offer, subject: '' };
    const manages = (name?: string): boolean => allows(offer, { verb: 'manage', resource: 'tasks', name });
    // Consent for the agents does not cover the inputs of tasks.
    if (sort === 'tasks' && !manages()) throw notGranted("The site's offer lacks 'manage' on tasks. Ask its operator.");
    const client = clientOf(this.#parts, this.#context.peer, { user, isForClient: user !== undefined });
    const hasAgent = (id: string): boolean => this.#isInHome(id) && operates(this.#offer, id);
    return {
      isWhole: operatesAll(this.#offer),
      hasKind: (kind) => operates(this.#offer, `${kind}/`),
      hasAgent,
      hasRun: (id) => hasAgent(ownerOf(id)),
      hasQueue: (queue) => queue.startsWith(`zone/${this.#parts.links.site}/`) && manages(queue),
      showsValues: async (id) => !(await this.#worksOnAnswer(id)),
      mayApprove: (id) => allows(offer, { verb: 'approve', resource: 'agents', name: ownerOf(id) }),
      mayCall: (name, part) => client.may({ verb: 'call', resource: 'agents', name, part }),
    };
  }

  async #permit(operand: Operand): Promise<void> {
    const { sort, names } = operand;
    const isHere = (name: string): boolean =>
      sort === 'home' ? name === this.#parts.links.site : this.#isInHome(name);
    if (!covers(this.#offer, operand) || !names.every(isHere)) throw notGranted(noConsent);
    for (const id of sort === 'values' ? names : []) {
      if (await this.#worksOnAnswer(id))
        throw notGranted(
          "This run works on an answer in a round, so its steps stay at the site. 'quorate workflows list' shows its state and error.",
        );
    }
  }

  /** The steps of an answer in a round, and of the runs that it has asked, may hold a sealed bid. */
  async #worksOnAnswer(run: string): Promise<boolean> {
    const options = { largeValues: false, signal: this.#context.signal };
    const askers = new Set([run]);
    for (const id of askers) {
      const status: WorkflowStatus | undefined = await this.#parts.workflows
        .get(id)
        .status(options)
        .catch(ignoring('NOT_FOUND'));
      if (status?.workflow.includes(`.${answersPrefix}`)) return true;
      for (const asker of [status?.parent, status?.caller, status?.askedBy, status?.rerunOf])
        if (asker !== undefined && this.#parts.homes.linkOf(asker) === undefined) askers.add(asker);
    }
    return false;
  }

  /** The suggestion for a mistyped name may be a name outside the offer. */
  readonly #withoutHints = (error: unknown): never => {
    if (!isQuorateError(error, 'INVALID_CRITERIA') || operatesAll(this.#offer)) throw error;
    throw invalidCriteria(['a term names a kind, an action or a field that this site does not have']);
  };
}
