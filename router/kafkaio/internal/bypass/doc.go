// Package bypass reads fetch responses into reusable buffers, where the client library would
// allocate a new one for each.
//
// It relies on franz-go writing each request in one call and decoding each response before it reads
// the next. Run its tests after upgrading that library.
package bypass
