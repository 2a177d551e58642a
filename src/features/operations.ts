/** The operations of all features. */

import type { CommandGroup } from '../control/command-group.ts';
import { bulkChanges } from './bulk/control/operations.ts';
import { withProgress } from './bulk/control/progress.ts';
import { chains } from './chains/control/operations.ts';
import { crews } from './links/control/crews.ts';
import { enrolment } from './links/control/enrolment.ts';
import { links } from './links/control/operations.ts';
import { channels } from './messages/control/operations.ts';
import { pauses } from './pauses/control/operations.ts';
import { rounds } from './rounds/control/operations.ts';
import { selections } from './selections/control/operations.ts';
import { exporting } from './transfer/control/export.ts';
import { imports } from './transfer/control/import.ts';

export const featureGroups: readonly CommandGroup[] = [
  channels,
  links,
  enrolment,
  crews,
  rounds,
  exporting,
  imports,
  ...selections,
  chains,
  ...bulkChanges,
  { name: withProgress.name, section: 'work', operations: [withProgress] },
  pauses,
];
