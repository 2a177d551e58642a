/** The maps of a mesh. Two of them are its own, and the validators act on their entries in the same command. */

import { isAnswersMap } from '../../base/access/owned-ids.ts';
import {
  accessMap,
  entries,
  type MapCommand,
  type MapQuery,
  MapReducer,
} from '../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { type Answer, done, type RowCommandContext, type RowReader } from '../../protocols/store/declare.ts';
import { workRules } from '../rules.ts';
import { erasedAnswer, followAnswer } from './answers.ts';
import { banPrefix, followBan, type OnBan } from './bans.ts';
import { indexChange } from './ledger-reducer.ts';

export class MeshMaps extends MapReducer {
  readonly #onBan: OnBan;

  constructor(onBan: OnBan) {
    super();
    this.#onBan = onBan;
  }

  override apply(command: MapCommand, context: RowCommandContext): Answer {
    const { name, key } = command;
    const isBan = name === accessMap && key.startsWith(banPrefix);
    const before = name === accessMap ? context.rows.get(entries, [name, key]) : undefined;
    const answer = super.apply(command, context);
    if (!answer.ok || !context.follows(workRules.endings)) return answer;
    const now = command.kind === 'map.set' ? command.value : undefined;
    if (name === accessMap && context.follows(workRules.ledgerQueries)) indexChange(key, before?.[1], context);
    if (isBan) followBan(before?.[0], now, context, this.#onBan);
    else if (isAnswersMap(name)) followAnswer([name, key], now, context);
    return answer;
  }

  override query(query: MapQuery, rows: RowReader): Answer {
    if (query.kind !== 'map.get' || !isAnswersMap(query.name)) return super.query(query, rows);
    const place = [query.name, query.key] as const;
    const entry = rows.get(entries, place);
    return done(entry && [erasedAnswer(rows, place) ?? entry[0], entry[1]]);
  }
}
