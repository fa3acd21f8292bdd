package journal

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"strconv"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

// Reader reads the journal of the machine that the API runs on.
type Reader interface {
	// Entries copies entries to w, a line of JSON each; with Follow, until ctx ends.
	Entries(ctx context.Context, r api.JournalRequest, w io.Writer) error
}

type handlers struct {
	*control.Env
	*control.Remote
	reader      Reader
	logHost     logHost
	memoryBytes int
}

// Routes are the calls for journals. The reader is nil if this machine's can't be read.
// memoryBytes limits the memory of one call for the last lines; 0 means lastBytesMax.
func Routes(e *control.Env, remote *control.Remote, reader Reader, copies Copies, memoryBytes int) []handler.Route {
	h := handlers{e, remote, reader, logHost{copies}, cmp.Or(memoryBytes, lastBytesMax)}
	return []handler.Route{
		handler.Stream(rpc.Of(api.ReadJournalCall), h.readJournals),
		handler.Stream(calls.LocalEntriesCall, h.localEntries),
		handler.Stream(rpc.Of(api.FailureJournalCall), h.failureJournal),
		handler.Raw(rpc.Of(api.JournalCall), h.unitJournal),
		handler.Raw(calls.LocalJournalCall, h.localJournal),
	}
}

// source is Reader.Entries of some machine.
type source func(context.Context, api.JournalRequest, io.Writer) error

// journalOf is how to read what the caller may see of a machine's journal.
func (h handlers) journalOf(p *status.Snapshot, m registry.MachineID) source {
	return h.permitted(p, m, h.wholeJournalOf(p, m))
}

// permitted limits a machine's journal, or the copy of it, to what the caller may see.
func (h handlers) permitted(p *status.Snapshot, m registry.MachineID, whole source) source {
	if h.Scope() != nil {
		return h.ownEntries(p, m, whole)
	}
	return whole
}

func (h handlers) wholeJournalOf(p *status.Snapshot, m registry.MachineID) source {
	if m == h.Machine && h.reader != nil {
		return h.reader.Entries
	}
	client, unreachable := h.Peer(p, m)
	return func(ctx context.Context, r api.JournalRequest, w io.Writer) error {
		if unreachable != nil {
			return unreachable
		}
		return calls.LocalEntries(ctx, client, r, w)
	}
}

// localEntries answers for this machine's journal.
func (h handlers) localEntries(r *handler.Request, request api.JournalRequest) error {
	if h.reader == nil {
		return control.RunsNothing()
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (_ int, err error) {
		if request.Lines < 0 || request.Follow || request.Grep != "" {
			err = h.reader.Entries(ctx, request, out)
		} else { // they come all at once, and cost less in large pieces
			all := bufio.NewWriterSize(out, 64<<10)
			err = cmp.Or(h.reader.Entries(ctx, request, all), all.Flush())
		}
		return 0, endOfFollowing(ctx, err)
	})
}

func journalOptions(r *handler.Request) (api.JournalOptions, error) {
	q := r.URL.Query()
	o := api.JournalOptions{Lines: -1, Output: q.Get("output"), Since: q.Get("since"), Follow: q.Get("follow") == "true"}
	if text := q.Get("lines"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil {
			return o, api.BadRequest("journal: lines=%s is not a number", text)
		}
		o.Lines = linesOrAll(n)
	}
	return o, nil
}

func (h handlers) localJournal(r *handler.Request) error {
	name, err := r.LocalUnit(h.Env)
	if err != nil {
		return err
	}
	o, err := journalOptions(r)
	if err != nil {
		return err
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		return 0, endOfFollowing(ctx, h.Local.Journal(ctx, name, o, out))
	})
}

func (h handlers) unitJournal(r *handler.Request) error {
	o, err := journalOptions(r)
	if err != nil {
		return err
	}
	u, err := r.LocateOne(h.Env, "journal of")
	if err != nil {
		return err
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		if r.Caller.IsDeployer() {
			return 0, endOfFollowing(ctx, h.tail(ctx, u.Snapshot, u.On[0].Machine, u.Name, o, out))
		}
		_, err := h.Ask(u.Snapshot, u.On[0].Machine, func(from control.Local) (int, error) { return 0, from.Journal(ctx, u.Name, o, out) })
		return 0, endOfFollowing(ctx, err)
	})
}

// endOfFollowing drops the error of a stream whose reader has left, or whose server stops.
func endOfFollowing(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return handler.LostRights(ctx)
	}
	return err
}
