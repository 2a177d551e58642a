/** Validates by JSON Schema, with the interpreter that the MCP SDK exports. Few nodes need it, so it is loaded on demand. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { attempt } from '../../../base/catching.ts';

let library: Promise<typeof import('@modelcontextprotocol/server/validators/cf-worker')> | undefined;

export const loadJsonValidator = (): NonNullable<typeof library> =>
  (library ??= import('@modelcontextprotocol/server/validators/cf-worker'));

/** Resolves with no issues if the value fits, or if the schema has a pattern that the validator cannot compile. */
export async function issuesIn(json: unknown, jsonSchema: object): Promise<StandardSchemaV1.Issue[]> {
  const { CfWorkerJsonSchemaValidator } = await loadJsonValidator();
  const validate = new CfWorkerJsonSchemaValidator({ draft: '2020-12' }).getValidator(jsonSchema);
  const { errorMessage } = attempt(() => validate(json), SyntaxError) ?? {};
  // The message has the form `#/pointer: Text.; #/pointer: Text.`
  const issues = (errorMessage?.split(/; (?=#\S*: )/) ?? []).map((text) => {
    const [, pointer = '', message = text] = /^#(\S*): (.*?)\.?$/s.exec(text) ?? [];
    return { message, path: pointer.split('/').slice(1) };
  });
  // The validator reports an object before its faulty field. Only the issue of the field helps the user.
  return issues.filter(({ path }, at) => path.length >= (issues[at + 1]?.path.length ?? 0));
}
