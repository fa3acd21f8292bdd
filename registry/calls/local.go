package calls

import (
	"context"
	"io"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// ImageAsker finds out which image a name currently stands for. The name is the one in
// the file of a unit with AutoUpdate=; the file also says whether to ask the image's
// registry or this machine.
type ImageAsker func(ctx context.Context, u unit.Name, file []byte) (api.ImageAnswer, error)

// TrustTrier returns the running units of its machine whose images the rules would refuse.
type TrustTrier func(ctx context.Context, rules []run.TrustRule) ([]api.RefusedUnit, error)

// LocalExec runs a program in a unit of the client's machine, or with an empty name on the machine itself.
func LocalExec(ctx context.Context, c *api.Client, name unit.Name, e api.Exec) (*api.Session, error) {
	if name == "" {
		return c.OpenSession(ctx, rpc.Public(LocalExecOnCall), e)
	}
	if e.Confined {
		return c.OpenSession(ctx, rpc.Public(rpc.At(LocalExecConfinedCall, string(name))), e)
	}
	return c.OpenSession(ctx, rpc.Public(rpc.At(LocalExecCall, string(name))), e)
}

// LocalOrder is [api.Client.Order] for the client's machine.
func LocalOrder(ctx context.Context, c *api.Client, name unit.Name, o api.Order, w io.Writer) (int, error) {
	call := LocalOrderCall
	if o.Looks() {
		call = LocalLookCall
	}
	return rpc.Copy(ctx, c, rpc.At(call, string(name)), o, w)
}

// LocalJournal is [api.Client.Journal] for the client's machine.
func LocalJournal(ctx context.Context, c *api.Client, name unit.Name, o api.JournalOptions, w io.Writer) error {
	_, err := rpc.Copy(ctx, c, rpc.At(rpc.Of(o.AddTo(rpc.Public(LocalJournalCall))), string(name)), api.None{}, w)
	return err
}

// LocalEntries copies entries of the journal of the client's machine, in journalctl's JSON form.
func LocalEntries(ctx context.Context, c *api.Client, r api.JournalRequest, w io.Writer) error {
	_, err := rpc.Copy(ctx, c, LocalEntriesCall, r, w)
	return err
}

// LocalReadVolume copies a volume to w, as the machine that has it writes it.
func LocalReadVolume(ctx context.Context, c *api.Client, name string, read api.VolumeRead, w io.Writer) error {
	_, err := rpc.Copy(ctx, c, rpc.At(LocalReadVolumeCall, name), read, w)
	return err
}
