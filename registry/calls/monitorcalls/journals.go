// This file declares the calls by which a machine has the end of its journal kept on
// another machine, its log host. People read these copies through [api.ReadJournalCall].

package monitorcalls

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

var (
	// LogHostsCall names the machines that may keep the caller's copy, the preferred one first.
	LogHostsCall = rpc.Call[api.None, LogHosts]{Method: "GET", Path: "/journal/keepers", Allow: api.ForMachines,
		Scope:   api.ControlOnly,
		Summary: "Machines that may keep a copy of the caller's last lines"}
	// KeepJournalCall adds to the caller's own copy. An empty batch only asks whether that is possible.
	KeepJournalCall = rpc.Call[JournalBatch, JournalReceipt]{Method: "POST", Path: "/local/journal-copies",
		Allow: api.ForMachines, Scope: api.EachMachine,
		Summary: "Add to this machine's copy of the caller's last lines"}
	// ListJournalsCall lists a log host's copies.
	ListJournalsCall = rpc.Call[api.None, StoredJournals]{Method: "GET", Path: "/local/journal-copies",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Machines whose last lines this machine keeps"}
	// ReadJournalCall reads a copy as if it was the machine's journal. It does not follow.
	ReadJournalCall = rpc.Call[api.JournalRequest, api.None]{Method: "POST", Path: "/local/journal-copies/{machine}",
		Allow: api.ForControl, Scope: api.EachMachine,
		Media: api.MediaText, Summary: "Entries of this machine's copy of another's last lines"}
)

// JournalStream is a part of a journal with a limit of its own: a unit's name, [EventStream] or [AuditStream].
type JournalStream string

const (
	AuditStream  JournalStream = "audit"  // the changes that people made; no flood of other events displaces them
	EventStream  JournalStream = "events" // all other events
	DaemonStream JournalStream = "clusterd.service"
)

const (
	linesKept  = 200
	eventsKept = 10_000
	// EntryBytesMax is the longest line of JSON for one entry.
	EntryBytesMax = 4 << 10
)

// OfEvents reports whether s is not a unit's stream.
func (s JournalStream) OfEvents() bool { return s == AuditStream || s == EventStream }

// Kept is how many of the stream's last entries a copy has.
func (s JournalStream) Kept() int {
	if s.OfEvents() {
		return eventsKept
	}
	return linesKept
}

// Valid reports whether s names a stream. Such a name is safe as a file's name.
func (s JournalStream) Valid() bool {
	name, err := unit.ParseName(string(s))
	return s.OfEvents() || err == nil && JournalStream(name) == s
}

// LogHosts is the answer of [LogHostsCall].
type LogHosts struct {
	LogHosts []LogHost `json:"keepers"`
}

// LogHost is a machine that may keep a copy.
type LogHost struct {
	Machine registry.MachineID `json:"machine"`
	API     string             `json:"api"` // host:port
}

// JournalBatch has entries for a copy. An entry may be sent again; its last position counts.
type JournalBatch struct {
	Hostname string                     `json:"hostname"`
	Entries  map[JournalStream][]string `json:"entries,omitempty"` // in journalctl's JSON form, the oldest first
}

// JournalReceipt is the answer of [KeepJournalCall].
type JournalReceipt struct {
	// Run differs for each run of the log host's clusterd. Copies are not synced, and may be
	// incomplete after a restart: they are then sent again.
	Run string `json:"run"`
}

// StoredJournals is the answer of [ListJournalsCall].
type StoredJournals struct {
	Copies []StoredJournal `json:"copies"`
}

// StoredJournal says whose lines a log host has.
type StoredJournal struct {
	Machine  registry.MachineID `json:"machine"`
	Hostname string             `json:"hostname"`
	Control  bool               `json:"control,omitempty"` // it has sent lines with a control machine's certificate
}
