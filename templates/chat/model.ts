import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import type { LanguageModel } from 'ai';
import { scriptedModel } from './scripted-model.ts';

/** Returns the model that .env names. Any other model of the AI SDK works here too. */
export function chooseModel(): LanguageModel {
  const { MODEL_KEY: apiKey = '', MODEL_URL, MODEL_NAME } = process.env;
  if (!apiKey && !MODEL_URL) {
    console.log('The model is scripted. For a real one, put your API key into .env.');
    return scriptedModel();
  }
  const baseURL = MODEL_URL || 'https://api.openai.com/v1';
  // OpenAI reports the tokens of a stream only if it is asked to.
  const provider = createOpenAICompatible({ name: 'provider', baseURL, apiKey, includeUsage: true });
  return provider(MODEL_NAME || 'gpt-5-mini');
}
