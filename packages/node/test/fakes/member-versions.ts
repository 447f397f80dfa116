import { MemberVersions } from '../../src/peers/member-versions.ts';

/** The versions of a cluster whose other members have announced these. Nothing is stored. */
export function versionsOf(announced) {
  const versions = new MemberVersions({ getSync() {}, commit() {} }, () => Object.keys(announced));
  for (const [id, version] of Object.entries(announced)) versions.note(id, version);
  return versions;
}

export const ALL_CURRENT = versionsOf({});
