/** A point in an archive, as the source of an export. Each home is restored on its own. */

import { homesInWords } from '../../../base/absent-homes.ts';
import { QuorateError } from '../../../base/errors.ts';
import { realClock, realRng } from '../../../base/runtime/clock.ts';
import { checkHomes } from '../../../base/selection/conditions.ts';
import { chooseGroup, type FoundGroup, groupsIn, iso } from '../../../node/backup/archived-groups.ts';
import { pointOf } from '../../../node/backup/archived-point.ts';
import { type OpenedPoint, type Opening, openPoint } from '../../../node/backup/opened-point.ts';
import type { ArchiveStores } from '../../../protocols/store/archive/archive.ts';
import { type CommandClient, ReadingClient } from '../../../protocols/store/store.ts';
import type { EncryptionKeys } from '../../../storage/encryption/keys.ts';
import { openArchiveStores } from '../../../storage/objects/open.ts';
import { rootName } from '../../../work/homes/names.ts';
import type { LineOf } from '../format/lines.ts';
import { selectArchived } from './archived-selection.ts';
import { missing, type Source, type SourceHome } from './source.ts';

const latest = Number.POSITIVE_INFINITY;

/** How far the restore of a home has got. `replayedTo` is set once its snapshot is copied. */
export interface Restoring {
  readonly home: string;
  readonly replayedTo?: Date;
}

export interface ArchiveRequest extends Omit<Opening, 'onBatch'> {
  readonly onRestoring?: ((progress: Restoring) => void) | undefined;
  /** A node's own home may have another archive than the root. That comes first. */
  readonly urls: readonly string[];
  readonly keys: EncryptionKeys | undefined;
  readonly mesh: string | undefined;
  readonly at: number | undefined;
  /** Whether a home may have any of the wanted data. The others are not restored. */
  readonly isNeeded: (home: string) => boolean;
  /** What the running mesh knows, if there is one. `groups` are the ids of the groups that this node belongs to. */
  readonly running?: Pick<Source, 'omitted'> & {
    readonly present: CommandClient;
    readonly homes: readonly string[];
    readonly groups: readonly unknown[];
  };
}

type LocatedGroup = FoundGroup & { readonly archive: ArchiveStores };

const meshOf = ({ definition }: FoundGroup): string => definition.name.split('/')[0] as string;
const homeOf = ({ definition }: FoundGroup): string => definition.name.split('/')[1] ?? rootName;
const clientOf = (point: OpenedPoint): CommandClient => new ReadingClient(point, { clock: realClock, rng: realRng });

/** Its disposal removes all temporary files. */
export class ArchiveReader implements AsyncDisposable {
  readonly #request: ArchiveRequest;
  readonly #archives: ArchiveStores[] = [];
  readonly #opened: OpenedPoint[] = [];

  constructor(request: ArchiveRequest) {
    this.#request = request;
  }

  /** Rejects with `NOT_FOUND` if the archive lacks that time, and as a restore does. */
  async source(): Promise<Source> {
    const { at = latest, isNeeded, running } = this.#request;
    const groups = await this.#groupsOfMesh();
    const archived = [...new Set(groups.filter(({ earliest }) => earliest <= at).map(homeOf))].sort();
    // The first home is the root, or else the home of a site. It lists the others, and hears of every erasure.
    const [widest] = archived;
    if (widest === undefined || (at !== latest && at > realClock.wallNow())) throw this.#outOfRange(groups, at);
    const homes: SourceHome[] = [];
    const omitted: LineOf<'omitted'>[] = [...(running?.omitted ?? [])];
    const expected = new Set(widest === rootName ? [] : (running?.homes ?? groups.map(homeOf)));
    for (const name of archived.filter((one) => one === widest || isNeeded(one))) {
      const point = await this.#open(groups, name, at);
      // A point shares the processor by itself, at each query.
      homes.push({ name, at: new Date(point.asOf), client: clientOf(point), inTurn: (read) => read() });
      omitted.push(...point.losses.map((loss) => missing(`changes in ${homesInWords([name])}: ${loss}`)));
      for (const other of point.otherHomes ?? []) expected.add(other);
    }
    for (const name of [...expected].filter((one) => !archived.includes(one) && isNeeded(one)))
      omitted.push(
        missing(
          `${homesInWords([name])}, which this archive lacks at that time. If it has its own, name that with --from`,
        ),
      );
    const first = homes[0] as SourceHome;
    return {
      mesh: meshOf(groups[0] as FoundGroup),
      at: first.at,
      present: running?.present ?? (at === latest ? first.client : clientOf(await this.#open(groups, widest, latest))),
      omitted,
      homes: () => homes,
      select(conditions) {
        checkHomes(
          conditions,
          [...archived, ...expected].map((name) => ({ name })),
        );
        return selectArchived(homes, conditions);
      },
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { root } of this.#archives) root.close();
    await Promise.all(this.#opened.map((point) => point[Symbol.asyncDispose]()));
  }

  async #groupsOfMesh(): Promise<LocatedGroup[]> {
    const all: LocatedGroup[] = [];
    for (const url of new Set(this.#request.urls)) {
      const archive = await openArchiveStores(url, this.#request.keys, { readOnly: true });
      this.#archives.push(archive);
      all.push(...(await groupsIn(archive)).map((group) => ({ ...group, archive })));
    }
    const location = this.#archives.at(-1)?.root.location;
    const byMesh = Map.groupBy(all, meshOf);
    const names = [...byMesh.keys()];
    const { mesh = names.length === 1 ? names[0] : undefined } = this.#request;
    const groups = byMesh.get(mesh ?? '');
    if (groups !== undefined) return groups;
    const text =
      names.length === 0
        ? `${location} has no backup yet. It must be the location in the option 'archive'; 'quorate doctor' shows whether that is written.`
        : `${location} has the data of ${names.map((name) => `'${name}'`).join(', ')}. Choose one with --from and --mesh.`;
    throw new QuorateError('NOT_FOUND', text, { location });
  }

  async #open(groups: readonly LocatedGroup[], home: string, at: number): Promise<OpenedPoint> {
    const fitting = groups.filter((one) => homeOf(one) === home && one.earliest <= at);
    // A copy for staging has its own past, although the archive takes another group for the mesh.
    const own = fitting.find(({ group }) => this.#request.running?.groups.includes(group));
    const { archive, definition } = own ?? (fitting[0] as LocatedGroup);
    const found = own ?? (await chooseGroup(archive, { mesh: definition.name, at }));
    const { onRestoring } = this.#request;
    onRestoring?.({ home });
    const onBatch = (date: number): void => onRestoring?.({ home, replayedTo: new Date(date) });
    const point = await openPoint(archive, await pointOf(found, at), { ...this.#request, onBatch });
    this.#opened.push(point);
    return point;
  }

  #outOfRange(groups: readonly FoundGroup[], at: number): QuorateError {
    const from = Math.min(...groups.map(({ earliest }) => earliest));
    const to = Math.max(from, ...groups.map(({ last }) => Math.floor(last.modifiedAt)));
    const text = `The archive has nothing of ${iso(at)}. Choose a time from ${iso(from)} to ${iso(to)}.`;
    return new QuorateError('NOT_FOUND', text, { earliest: from, latest: to });
  }
}
