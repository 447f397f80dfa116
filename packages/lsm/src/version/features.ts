/**
 * The incompatible feature bits of the MANIFEST header. A release refuses a directory with a bit that it does not know.
 * A bit is never cleared: new MANIFESTs, checkpoints and salvaged copies inherit it.
 */
import type { EngineOptions } from '../options.ts';

/** The entries belong to a kvd node with directory format 3. Releases before 0.2.0 have no other format check. */
export const FEATURE_NODE_FORMAT_3 = 1;
/** The same for directory format 4, which adds streams. */
export const FEATURE_NODE_FORMAT_4 = 2;
/** The same for directory format 6, which adds blob files and paged strings. */
export const FEATURE_NODE_FORMAT_6 = 4;
export const MANIFEST_FEATURES_KNOWN = FEATURE_NODE_FORMAT_3 | FEATURE_NODE_FORMAT_4 | FEATURE_NODE_FORMAT_6;

/** A symbol keeps this option out of the public ones. */
const FEATURES = Symbol('features');

type OptionsWithFeatures = EngineOptions & { readonly [FEATURES]?: number };

/** Adds feature bits to `options`. An engine that is opened with them makes the bits durable before its first write. */
export function withFeatures(options: EngineOptions, features: number): EngineOptions {
  const marked: OptionsWithFeatures = { ...options, [FEATURES]: featuresOf(options) | features };
  return marked;
}

export function featuresOf(options: OptionsWithFeatures): number {
  return options[FEATURES] ?? 0;
}
