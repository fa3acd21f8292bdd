package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit/lib/silence"
)

// JournalRequest asks for entries of journals. Empty fields don't filter. The terms
// are journalctl's.
type JournalRequest struct {
	Units    []string `json:"units,omitempty"`    // names of units; the cluster's may be given by patterns
	Machines []string `json:"machines,omitempty"` // as an operator writes them; none: all that may have entries
	Control  bool     `json:"control,omitempty"`  // of the control machines only
	// Set stands for the units of a set, also for those that join it while they are followed.
	Set string `json:"set,omitempty"`
	// Fields are alternatives: an entry must match one of these lists of KEY=VALUE. Of the
	// fields in a list that have the same key, one must match.
	Fields   [][]string `json:"fields,omitempty"`
	Lines    int        `json:"lines"` // of the last entries; -1: all
	Follow   bool       `json:"follow,omitempty"`
	Since    string     `json:"since,omitempty"`
	Until    string     `json:"until,omitempty"`
	Priority string     `json:"priority,omitempty"`
	Grep     string     `json:"grep,omitempty"`
	Boot     string     `json:"boot,omitempty"`
	// Show lists the fields to send with each entry besides its time; empty: all.
	Show []string `json:"show,omitempty"`
	// After holds the cursor of the last entry that was read from each machine. Entries
	// up to it are left out.
	After map[apitypes.MachineID]string `json:"after,omitempty"`
	// Reverse puts the newest entry first. It only applies when a machine is asked for
	// its own journal.
	Reverse bool `json:"reverse,omitempty"`
}

// JournalEntry is an entry of a machine's journal.
type JournalEntry struct {
	Time    time.Time
	Cursor  string
	Machine apitypes.MachineID
	JSON    []byte // the entry in journalctl's JSON form, one line
	// Note is set if this is not an entry but a message for the reader, such as which
	// machine doesn't answer.
	Note string
}

// entryHead is what has to be known of an entry to sort it.
type entryHead struct {
	Time    string `json:"__REALTIME_TIMESTAMP"`
	Cursor  string `json:"__CURSOR"`
	Machine string `json:"_MACHINE_ID"`
	Note    string `json:"note"`
}

// ParseJournalEntry reads a line of journalctl's JSON form, which it keeps.
func ParseJournalEntry(line []byte) (JournalEntry, error) {
	var head entryHead
	if err := json.Unmarshal(line, &head); err != nil {
		return JournalEntry{}, err
	}
	e := JournalEntry{Cursor: head.Cursor, Machine: apitypes.MachineID(head.Machine), JSON: line, Note: head.Note}
	if head.Note != "" {
		return e, nil
	}
	us, err := strconv.ParseInt(head.Time, 10, 64)
	if err != nil {
		return e, errors.New("it has no time")
	}
	e.Time = time.UnixMicro(us)
	return e, nil
}

// entryMax is how long the line of one entry may be. Journald cuts a message at a few
// hundred KiB, a core dump's fields may be longer.
const entryMax = 64 << 20

// JournalEntries reads the lines of a stream of entries; empty ones only say that
// the other end is there. An entry's bytes are not changed afterwards.
func JournalEntries(r io.Reader) iter.Seq2[JournalEntry, error] {
	return func(yield func(JournalEntry, error) bool) {
		lines := bufio.NewScanner(r)
		lines.Buffer(make([]byte, 64<<10), entryMax)
		for lines.Scan() {
			if len(lines.Bytes()) == 0 {
				continue
			}
			e, err := ParseJournalEntry(bytes.Clone(lines.Bytes()))
			if err != nil {
				err = NoAnswer("read journal: an entry is not understood: %v", err)
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
		if err := lines.Err(); err != nil {
			yield(JournalEntry{}, err)
		}
	}
}

// ReadJournal yields entries of several machines' journals in the order of time, and
// with Follow goes on until ctx ends. Notes may come at any time.
func (c *Client) ReadJournal(ctx context.Context, r JournalRequest) iter.Seq2[JournalEntry, error] {
	return func(yield func(JournalEntry, error) bool) {
		if len(r.Show) > 0 {
			r.Show = append(slices.Clone(r.Show), "_MACHINE_ID") // needed to resume later
		}
		listening, hangUp := context.WithCancel(ctx)
		defer hangUp()
		res, err := ReadJournalCall.Open(listening, c, r)
		if err != nil {
			yield(JournalEntry{}, err)
			return
		}
		defer res.Body.Close()
		for e, err := range JournalEntries(silence.Limit(res.Body, c.SilenceMax, hangUp)) {
			if err != nil && ctx.Err() == nil {
				if listening.Err() != nil {
					c.forgetAnswers()
				}
				err = NoAnswer("read journal: connection lost: %v; try again", err)
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
		if err := trailerError(res); err != nil {
			yield(JournalEntry{}, err)
		} else if res.Trailer.Get(TrailerExit) == "" && ctx.Err() == nil {
			yield(JournalEntry{}, NoAnswer("read journal: connection lost; try again"))
		}
	}
}
