/**
 * While kvctl writes a large key in chunks, a marker key says that it is incomplete. The markers of a database share a
 * prefix with a hash tag, so they are neighbours in one slot, and are found without a scan of the database.
 */
export const LOADING_PREFIX = 'kvd:loading:{kvd}';
