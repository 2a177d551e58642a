/** The reducers that were in memory up to format 5, and are on rows since. Only `loadMigrations` imports this file. */
import type { AnyReducer } from '../../protocols/store/machine/reducer.ts';
import { convertJournal } from './journal/convert.ts';
import { JournalReducer } from './journal/reducer.ts';
import { convertMaps, MapReducer } from './maps.ts';
import { convertTasks } from './tasks/convert.ts';
import { TasksReducer } from './tasks/reducer.ts';

export const reducers = (): AnyReducer[] => [new JournalReducer(), new MapReducer(), new TasksReducer()];

export const converters = { journal: convertJournal, map: convertMaps, tasks: convertTasks };
