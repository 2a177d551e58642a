import { Validator } from '@seriousme/openapi-schema-validator';
import { expect, it } from 'vitest';
import { openApiDocument } from '../../../src/integrations/http/openapi.ts';
import type { Json } from './api.ts';

it.each([false, true])('the document is valid OpenAPI 3.1 (admin: %s)', async (admin) => {
  const document: Json = JSON.parse(JSON.stringify(openApiDocument('', admin)));
  const validator = new Validator();
  expect(await validator.validate(document)).toEqual({ valid: true });
  expect(validator.version).toBe('3.1');
  const ids = Object.values<Json>(document.paths).flatMap((path) =>
    Object.values<Json>(path).map((one) => one.operationId),
  );
  expect(new Set(ids).size).toBe(ids.length);
});

it('the document for applications does not speak of the command line', () => {
  expect(
    JSON.stringify(openApiDocument('', false)).match(/.{30}(--[a-z]|exit code|Ctrl-C|quorate [a-z]).{20}/g),
  ).toBeNull();
});
