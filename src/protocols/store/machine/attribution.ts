/** The subject for which a command uploads its large values. */

interface Request {
  readonly kind: string;
}
type Fields = Readonly<Record<string, unknown>>;

/** By kind: the list whose items name their subjects. Any other command names its own. */
const lists = new Map([
  ['streams.append', 'parts'],
  ['tasks.add', 'tasks'],
]);

const partsOf = (request: object, list: string | undefined): readonly Fields[] =>
  (list === undefined ? [request] : (Reflect.get(request, list) ?? [])) as Fields[];

/** Returns what the reservation of a large value says of the new work that it is for, if that is all of one subject. */
export function attributionOfUpload(command: Request): { readonly subject?: unknown; readonly isInput?: true } {
  const { kind } = command;
  // These are never refused for their whole size: a save replaces the last one, and an edit is applied already.
  if (kind === 'states.write' || kind === 'documents.append') return {};
  const parts = partsOf(command, lists.get(kind));
  const subject = parts.findLast((part) => part['subject'] !== undefined)?.['subject'];
  if (subject === undefined || parts.some((part) => part['hasBegun'] || (part['subject'] ?? subject) !== subject))
    return {};
  return kind === 'journal.start' || kind === 'tasks.add' ? { subject, isInput: true } : { subject };
}
