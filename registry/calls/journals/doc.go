// Package journals declares the calls by which a machine has the end of its journal kept on
// another machine, its log host. People read these copies through [api.ReadJournalCall].
package journals
