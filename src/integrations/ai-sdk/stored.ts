/** The form in which values and errors of the AI SDK go into a journal, and the way back. */
import { AISDKError, APICallError, StreamProviderError } from 'ai';
import { packing } from '../packing.ts';

// The error of a provider quotes the request, which is the whole conversation.
export const stored = packing({ omittedFields: ['requestBodyValues', 'lastError'], restore: asSdkError });
export const { pack, unpack, storable } = stored;

/** Gives a stored error of the SDK its class back, as far as `isInstance` is used to decide something. */
function asSdkError(error: Error): Error {
  const { name, message, cause } = error;
  if (!name.startsWith('AI_')) return error;
  const fields = { ...error, name, message, cause };
  if (name === 'AI_APICallError') {
    return Object.assign(new APICallError({ url: '', requestBodyValues: undefined, ...fields }), error);
  }
  return Object.assign(
    name === 'AI_StreamProviderError' ? new StreamProviderError(fields) : new AISDKError(fields),
    error,
  );
}
