/** Carries out on this node what the validators have voted for: exclusions, and the steps to a new network key. */
import * as v from 'valibot';
import { whenSettled } from '../../base/catching.ts';
import { decodeAnyForm, encodeValue } from '../../base/encoding/codec.ts';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';
import { excludedDetail } from '../../p2p/handshake/hello.ts';
import type { Channel, Network } from '../../p2p/network.ts';
import type { Assembly } from '../parts.ts';
import { afterStep, isRetired, type Keyring, keyringAtStart, keySchema, motionsFor, steps } from './keyring.ts';
import { type MotionParts, Motions } from './motions.ts';
import { type GatekeeperFile, nodeIds } from './record.ts';

export const keysProtocol = '/quorate/keys/1';
export const excludePrefix = 'exclude/';

const requestSchema = v.object({ step: v.picklist(steps), key: keySchema, holders: nodeIds });
export type KeyRequest = v.InferOutput<typeof requestSchema>;

interface GatekeeperParts
  extends Pick<Assembly<unknown>, 'clock' | 'fail' | 'onError'>,
    Pick<MotionParts, 'group' | 'askForGroup'> {
  readonly options: Pick<Assembly<unknown>['options'], 'networkKey' | 'coordination' | 'logger' | 'dataDir'>;
  readonly network: Network;
  readonly feeds: FeedStore;
  readonly file: GatekeeperFile | undefined;
}

export class Gatekeeper {
  readonly motions: Motions;
  readonly excluded = new Set<NodeId>();
  /** Undefined in a mesh without a key. */
  keyring: Keyring | undefined;
  /** Called again if the node turns up among the validators: its promotion may have been under way. */
  onExcluded: ((node: NodeId) => void) | undefined;
  readonly #parts: GatekeeperParts;
  readonly #served = new Set<NodeId>();
  /** A key that only the configuration has is not written to disk. */
  #storedKeyring: Keyring | undefined;
  #saving: Promise<void> | undefined;

  /** Must be called before the network starts. */
  constructor(parts: GatekeeperParts) {
    const { network, file } = parts;
    const { networkKey, coordination, logger } = parts.options;
    this.#parts = parts;
    const trusts = coordination.changes === 'trust';
    this.motions = new Motions({
      ...parts,
      trusts,
      peers: () => network.peers(),
      onCarried: (motion) => this.#onCarried(motion),
    });
    for (const node of file?.stored?.excluded ?? []) this.#exclude(node);
    this.#heedRefusals();
    this.#storedKeyring = file?.stored?.keyring;
    if (networkKey === undefined) return;
    const keyring = keyringAtStart(networkKey, this.#storedKeyring);
    this.#use(keyring);
    if (isRetired(keyring, networkKey))
      logger.warn('The network key was rotated. This node uses its stored copy of the new one. Update networkKey.');
    network.handle(keysProtocol, { maxFrameBytes: 2 ** 19, maxInboundPerPeer: 4 }, (channel) => this.#serve(channel));
  }

  /** Call it when the validators have changed. */
  onGroup(): void {
    this.motions.recount();
    for (const node of this.excluded) if (this.motions.isValidator(node)) this.onExcluded?.(node);
  }

  /** Takes one step of a rotation. Resolves when a restart would not undo it. */
  async take({ step, key, holders }: KeyRequest): Promise<void> {
    const ring = (): Keyring => this.keyring as Keyring;
    if (ring().accepted.at(-1) !== key && !(await this.motions.carries(...motionsFor(ring(), key))))
      throw new Error('it has not seen a quorum of votes for this key');
    const next = afterStep(ring(), step, key);
    if (next === undefined) throw new Error('another rotation has overtaken this one');
    this.#use(next, next.accepted.length < ring().accepted.length ? holders : undefined);
    this.#storedKeyring = next;
    await this.save();
  }

  save(): Promise<void> {
    this.#saving = whenSettled(this.#saving).then(() =>
      this.#parts.file?.save({ excluded: [...this.excluded], keyring: this.#storedKeyring }),
    );
    return this.#saving;
  }

  stop(): Promise<void> | undefined {
    this.motions.stop();
    return this.#saving && whenSettled(this.#saving);
  }

  #use(keyring: Keyring, holders?: readonly NodeId[]): void {
    this.keyring = keyring;
    this.#parts.network.setKeys([...new Set([keyring.used, ...keyring.accepted])], holders && new Set(holders));
  }

  #serve(channel: Channel): void {
    const { motions } = this;
    const follow = async (frame: Uint8Array): Promise<void> => {
      if (!(await motions.until(() => motions.isValidator(channel.peer)))) throw new Error('it knows other validators');
      const decoded = decodeAnyForm(frame);
      const request = decoded.ok && decoded.value;
      if (!v.is(requestSchema, request)) throw new Error('malformed request');
      await this.take(request);
    };
    const answer = async (frame: Uint8Array): Promise<void> => {
      channel.send(encodeValue(await follow(frame).then(() => null, messageOf)));
      this.#served.delete(channel.peer);
      await channel.close();
    };
    channel.listen({
      onFrame: (frame) => {
        if (this.#served.has(channel.peer)) return channel.abort(new Error('One step at a time.'));
        this.#served.add(channel.peer);
        answer(frame).catch((error: unknown) => this.#parts.onError(error, 'changing the network key'));
      },
      onClose: () => undefined,
    });
  }

  #onCarried(motion: string): void {
    const { network, options, onError } = this.#parts;
    const node = motion.slice(excludePrefix.length);
    if (!motion.startsWith(excludePrefix) || !isNodeId(node) || this.excluded.has(node)) return;
    if (node === network.self) {
      this.#giveUp();
      return;
    }
    options.logger.info(`The validators have excluded ${node}.`, { node });
    this.#exclude(node);
    this.save().catch((error: unknown) => onError(error, 'storing an exclusion'));
    this.onExcluded?.(node);
  }

  #exclude(node: NodeId): void {
    this.excluded.add(node);
    // So the votes outlive those who cast them first.
    this.motions.support(excludePrefix + node);
    this.#parts.network.exclude(node);
    this.#parts.feeds.forget(node);
  }

  /** An excluded node is mostly cut off before the last vote reaches it. It believes more validators than may lie. */
  #heedRefusals(): void {
    const { network, group } = this.#parts;
    const refusers = new Set<NodeId>();
    network.on('refused', ({ peer, by, reason }) => {
      if (by !== 'them' || !peer || !reason.endsWith(excludedDetail) || !this.motions.isValidator(peer)) return;
      refusers.add(peer);
      this.motions.afterInquiry('refused', () => {
        if ([...refusers].filter((id) => this.motions.isValidator(id)).length > (group()?.f ?? 0)) this.#giveUp();
      });
    });
  }

  #giveUp(): void {
    const { dataDir } = this.#parts.options;
    const text = `The validators have excluded this node for good. It can return only as a new node${dataDir === undefined ? '' : `, without its data in ${dataDir}`}.`;
    this.#parts.fail(new QuorateError('NOT_ALLOWED', text, { reason: 'excluded' }));
  }
}
