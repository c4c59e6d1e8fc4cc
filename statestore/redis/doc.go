// Package redis keeps the state of a task in Redis, with a bounded cache in front.
//
// It hides how state that others can read, change and lose is still exact. Redis is a projection of what is committed, and the
// checkpoint is the truth: changes go to Redis when their checkpoint is complete, and stay in the cache until they are there.
// Its invariant is that a value is served only out of the cache, or together with a mark of its key group that this attempt has
// left. Every write is a script that looks at that mark first: what another attempt writes, what is sent twice and what
// follows a lost write changes nothing. A mark that is not the expected one - after a failover that lost writes, FLUSHALL, or
// another attempt - is an error, which ends the attempt; the next one fills its key groups again from the checkpoint.
//
// A Store belongs to a process, a Backend to one task of one attempt. It is no cache for functions, and promises Redis' other
// clients only this layout:
//
//	weir:{JOB}        hash   number of a state -> "namespace/function state"
//	weir:{JOB/GROUP}  hash   of one key group: STATE:KEY -> value, and mark
//
// JOB is the uid of the job, GROUP the number of a key group, and the braces keep a key group together in a cluster. STATE is a
// number of the first hash, and KEY the key as the function knows it. A value is as the function has stored it; one that expires, or
// that begins with the four bytes "\x00ttl", has these before it and 8 bytes with the time in unix ms, little endian, or 0.
// The mark is ATTEMPT/WRITES/CHECKPOINT: how often that attempt has written to the key group, and the checkpoint that the last
// of these writes has brought it to; 0 from when it is filled until the first one, and between the parts of a large write.
package redis
