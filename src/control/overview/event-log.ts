/** Records the most recent mesh events that this node has seen, for the overview. It does no polling. */
import type { Mesh } from '../../node/mesh.ts';
import type { OverviewEvent } from './overview.ts';

/** An estimate of more events than anyone will read. */
const maxKept = 200;
const maxText = 400;
/** A repeat within this time increments a counter instead of adding an event. The value is an estimate. */
const againMs = 600_000;

const cut = (text: string): string => (text.length > maxText ? `${text.slice(0, maxText)}…` : text);

type Level = OverviewEvent['level'];

const levelOf: Readonly<Record<string, Level>> = {
  alive: 'good',
  unreachable: 'bad',
  removed: 'bad',
  closed: 'good',
  halfOpen: 'doubtful',
  open: 'bad',
  ok: 'good',
  warning: 'doubtful',
  critical: 'bad',
};

export class EventLog implements Disposable {
  readonly #events: OverviewEvent[] = [];
  readonly #offs: readonly (() => void)[];
  #nr = 0;

  constructor(mesh: Mesh) {
    const nameOf = (node: string): string => mesh.membership.nameOf(node);
    this.#offs = [
      mesh.on('member', ({ member, previous }) => {
        const { id, state, zone } = member;
        // Suspicions are skipped, because a single neighbour is sometimes wrong.
        const isDoubt = state === 'suspect' || (state === 'alive' && previous === 'suspect');
        // The removal of a node that was already reported as unreachable adds no information.
        const isLate = state === 'removed' && previous === 'unreachable';
        if (id === mesh.id || state === previous || isDoubt || isLate) return;
        const isNew = previous === undefined || (previous === 'left' && state === 'alive');
        const text = isNew && state === 'alive' ? `has joined, in zone ${zone}` : memberText(state);
        this.add(state === 'left' ? 'plain' : (levelOf[state] ?? 'plain'), nameOf(id), text);
      }),
      mesh.on('validators', ({ validators, f }) =>
        this.add('plain', 'agreement', `now has the validators ${validators.map(nameOf).join(', ')} (f = ${f})`),
      ),
      mesh.on('validatorFailed', ({ error }) => this.add('bad', 'the validator here', `has stopped: ${error.message}`)),
      mesh.on('rivalValidators', ({ group }) =>
        this.add('bad', 'agreement', `has a rival: the group ${group.slice(0, 8)} was founded separately`),
      ),
      mesh.on('equivocation', ({ node, kind }) => this.add('bad', nameOf(node), `has signed two different ${kind}`)),
      mesh.on('quarantined', ({ node, reason }) => this.add('bad', nameOf(node), `is quarantined: ${reason}`)),
      mesh.on('joinFailed', ({ address, error }) =>
        this.#count(
          'doubtful',
          address,
          error.code === 'PEER_UNREACHABLE' ? 'does not answer' : `did not let this node in: ${error.message}`,
        ),
      ),
      mesh.on('breaker', ({ id, agent, state, previous, reason }) =>
        this.add(levelOf[state] ?? 'plain', `breaker ${id}`, `is ${state} for ${agent} (was ${previous}): ${reason}`),
      ),
      mesh.on('alert', ({ monitor, level, metric, aggregation, value }) => {
        const found = value === undefined ? '' : `: ${aggregation} of ${metric} is ${Number(value.toPrecision(4))}`;
        this.add(levelOf[level] ?? 'plain', `monitor ${monitor}`, `reports ${level}${found}`);
      }),
      mesh.on('agentFailed', ({ agent, error }) =>
        this.add('bad', agent, `failed too often, and is no longer restarted: ${error}`),
      ),
      mesh.on('definitionConflict', ({ variable, error }) => this.add('doubtful', variable, error.message)),
    ];
  }

  get latest(): readonly OverviewEvent[] {
    return this.#events;
  }

  add(level: Level, what: string, text: string): void {
    this.#nr += 1;
    this.#events.push({ nr: this.#nr, at: Date.now(), level, what: what.slice(0, maxText), text: cut(text) });
    if (this.#events.length > maxKept) this.#events.shift();
  }

  /** Adds an event, or increments its counter if the same event was added recently. */
  #count(level: Level, what: string, text: string): void {
    const at = this.#events.findLastIndex((event) => event.what === what && event.text === cut(text));
    const last = this.#events[at];
    if (last === undefined || Date.now() - last.at > againMs) this.add(level, what, text);
    else this.#events[at] = { ...last, times: (last.times ?? 1) + 1 };
  }

  [Symbol.dispose](): void {
    for (const off of this.#offs) off();
  }
}

function memberText(state: string): string {
  if (state === 'left') return 'has left';
  if (state === 'alive') return 'is back';
  return 'cannot be reached';
}
