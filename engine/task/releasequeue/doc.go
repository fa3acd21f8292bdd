// Package releasequeue begins each waiting release of an application when its turn has come, or records why
// the release is refused.
//
// The leader does this. Without a leader, every control machine tries: all state is in the application's
// record, and each write requires that record to be unchanged, so only one of them succeeds.
// Package registry/apps/releaser validates and writes the release.
package releasequeue
