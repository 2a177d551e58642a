/** The options and the lines of an export. */

import type { Where } from '../../../base/selection/conditions.ts';
import type { Value } from '../../../base/value.ts';
import type { DefinedStateMachine } from '../../../node/options.ts';

export const dataTypes = ['agents', 'documents', 'maps', 'counters', 'sequences'] as const;
export type DataType = (typeof dataTypes)[number];

/** Without `where`, `only` and `prefix`, everything is exported. */
export interface ExportOptions {
  /** Exports only these agents, with their documents: as in `agents.select`, or by their ids. */
  readonly where?: Where | undefined;
  /** Exports only these types of data. It cannot be combined with `where`. */
  readonly only?: readonly ('agents' | 'documents' | 'maps' | 'counters' | 'sequences')[] | undefined;
  /** Exports only the ids and names that start with this. It cannot be combined with `where`. */
  readonly prefix?: string | undefined;
  /** Reads this point from the archive: a date, milliseconds since 1970, or a text such as `'2 hours ago'`. */
  readonly at?: Date | number | string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Without `at`, the latest point is read. */
export interface ArchiveExportOptions extends ExportOptions {
  /** Chooses among several meshes in the archive. */
  readonly mesh?: string | undefined;
  /** The state machines that the mesh runs, as in `coordination.machines`. Default none. */
  readonly machines?: readonly DefinedStateMachine[] | undefined;
  /** Opens the archive. Default: the variables, as in `createMesh`. */
  readonly encryptionKey?: string | readonly string[] | undefined;
}

interface DataLine {
  /** The user who pays for the data. */
  readonly subject?: string | undefined;
  /** The home that had the data, unless that is the root. */
  readonly home?: string | undefined;
  /** The time whose data the line shows. */
  readonly at?: Date | undefined;
  /** Lets an import notice that the data has changed since. A line from an archive has none. */
  readonly revision?: string | undefined;
}

interface AgentLine extends DataLine {
  readonly type: 'agent';
  readonly id: string;
  readonly kind: string;
  readonly savedAt?: Date | undefined;
  readonly stateVersion?: number | undefined;
  /** As it is stored: before `migrate`, and without defaults that were added since. */
  readonly state?: Value;
  readonly input?: Value;
  /** A long list has its `length` instead of `items`, and follows in lines of the type `items`. */
  readonly lists?:
    | readonly { readonly name: string; readonly items?: readonly Value[]; readonly length?: number }[]
    | undefined;
  /** Each has the options of `alarms.set`. */
  readonly alarms?: readonly { readonly name: string; readonly [option: string]: Value }[] | undefined;
}

/** One line of an export. docs/protocol/export.md describes all fields. */
export type ExportedLine =
  | { readonly type: 'export' | 'export-end'; readonly version: number; readonly mesh: string; readonly at: Date }
  | AgentLine
  | {
      readonly type: 'items';
      readonly id: string;
      readonly list: string;
      readonly from: number;
      readonly items: readonly Value[];
    }
  | (DataLine & {
      readonly type: 'document';
      readonly id?: string | undefined;
      readonly name: string;
      readonly update: Uint8Array;
    })
  | (DataLine & { readonly type: 'entry'; readonly map: string; readonly key: string; readonly value?: Value })
  | (DataLine & { readonly type: 'counter' | 'sequence'; readonly name: string; readonly value: number })
  | { readonly type: 'omitted'; readonly what: string; readonly isMissing?: boolean | undefined };
