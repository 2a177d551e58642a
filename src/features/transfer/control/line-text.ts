/** The text of an export's file. */
import { printableJson } from '../../../base/reporting/printable.ts';
import { writeWithHints } from '../../../control/json-form.ts';

/** The hints keep the types of values that Python has stored. */
export const lineText = (line: object): string => `${printableJson(writeWithHints(line))}\n`;
