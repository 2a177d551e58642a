/** The names of maps that have a special meaning for mirrors. The validators go by them. */
import { agreementsMap } from '../../../../protocols/variables/agreed/map-agreements.ts';
import { sumsMap } from '../../../../protocols/variables/learning/trial-logs.ts';

/** No grant mirrors the mesh's own maps, which hold its keys, or those of a zone. */
export const isMirrorable = (map: string): boolean => !/^(?:quorate[/\t]|zone\/|outbox\/)/.test(map);

export const isOfVariable = (map: string, key: string): boolean =>
  map === agreementsMap || (map === sumsMap && key.endsWith('/base'));
