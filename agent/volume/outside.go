package volume

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook/volumes/carry"
	"github.com/clusterd/clusterd/agent/linux/subprocess"
	"github.com/clusterd/clusterd/agent/migrate"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

// Outside is a Store for a daemon that may not write where volumes are: what changes them
// runs in a service of its own, as a program that calls Serve with the arguments it gets.
type Outside struct {
	*Store
	Program []string
	// LockDir is a durable directory that the daemon may write. The store gets a link to it, so
	// that setting and ending a lock need no service.
	LockDir string
}

// command is the program in a service that ends with ctx.
func (o Outside) command(ctx context.Context, verb, name string) (*exec.Cmd, *bytes.Buffer) {
	service := tools.Service{Prefix: "clusterd-volume-", Description: "Volume " + verb + " " + name,
		Flags: []string{"--nice=10", "--property=TimeoutStopSec=5", "--setenv=" + exitcause.Request}, StopWait: lockWait}
	cmd := service.Command(ctx, slices.Concat(o.Program, []string{verb, name})...)
	said := &bytes.Buffer{}
	cmd.Stderr, cmd.WaitDelay = said, 5*time.Second
	return cmd, said
}

// request is the first thing that the program reads.
type request struct {
	Read       api.VolumeRead `json:"read,omitzero"`
	Take       api.VolumeTake `json:"take,omitzero"`
	Attributes []string       `json:"attributes,omitempty"`

	Import  api.VolumeImport `json:"import,omitzero"`
	Lock    volumecalls.Lock `json:"lock,omitzero"`
	LockDir string           `json:"lockDir,omitempty"`

	Dataset  string `json:"dataset,omitempty"`
	Snapshot string `json:"snapshot,omitempty"`

	Step     calls.CarryStep `json:"step,omitempty"`
	Within   string          `json:"within,omitempty"`
	Delivery carry.Delivery  `json:"delivery,omitzero"`
}

// run runs the program to its end.
func (o Outside) run(ctx context.Context, verb, name string, r request, out io.Writer) error {
	in, err := json.Marshal(r)
	if err != nil {
		return err
	}
	cmd, said := o.command(ctx, verb, name)
	cmd.Stdin = bytes.NewReader(in)
	return exitError(subprocess.Stream(ctx, cmd, out), said)
}

// ask runs the program, and returns its answer.
func ask[Answer any](ctx context.Context, o Outside, verb, name string, r request) (answer Answer, err error) {
	var out bytes.Buffer
	if err = o.run(ctx, verb, name, r, &out); err == nil {
		err = json.Unmarshal(out.Bytes(), &answer)
	}
	return answer, err
}

// exitError is the error of a program that ended, in its own words.
func exitError(err error, said *bytes.Buffer) error {
	text := strings.TrimSpace(said.String())
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && text != "" {
		message := strings.TrimPrefix(text[strings.LastIndexByte(text, '\n')+1:], "clusterd: ")
		return exitcause.Read(exit.ExitCode(), errors.New(message))
	}
	return err
}

// Survey is Store's. The daemon is not shown all attributes.
func (o Outside) Survey(ctx context.Context, name string) (api.VolumeSurvey, error) {
	return ask[api.VolumeSurvey](ctx, o, "survey", name, request{})
}

// FreeSpace is Store's.
func (o Outside) FreeSpace(ctx context.Context, name string, attributes []string) (api.VolumeRoom, error) {
	return ask[api.VolumeRoom](ctx, o, "room", name, request{Attributes: attributes})
}

// Send is Store's.
func (o Outside) Send(ctx context.Context, name string, read api.VolumeRead, w io.Writer) error {
	return o.run(ctx, "send", name, request{Read: read}, w)
}

// Take is Store's. The program says what is here already, then how much came.
func (o Outside) Take(ctx context.Context, name string, take api.VolumeTake, fetch Fetch,
	progress func(bytes int64)) error {
	first, err := json.Marshal(request{Take: take})
	if err != nil {
		return err
	}
	defer o.receive(name)()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd, said := o.command(ctx, "take", name)
	to, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	_, _ = to.Write(first) // if it has ended, the next read shows that
	lines := json.NewDecoder(out)
	var have []api.VolumeFile
	if lines.Decode(&have) != nil { // it ended, and says why
		return exitError(cmd.Wait(), said)
	}
	sent := make(chan error, 1)
	go func() {
		err := fetch(ctx, have, to)
		to.Close()
		sent <- err
	}()
	for {
		var bytes int64
		if lines.Decode(&bytes) != nil {
			break
		}
		progress(bytes)
	}
	ended := exitError(cmd.Wait(), said)
	cancel()
	if err := <-sent; err != nil && (ended == nil || exitcause.Of(ended) == exitcause.Truncated) {
		return err // the transfer was incomplete, for this reason
	}
	return ended
}

// Remove is Store's.
func (o Outside) Remove(name string) error {
	defer o.tell()
	return o.run(context.Background(), "rm", name, request{}, io.Discard)
}

// Migrate converts the files of earlier releases, as [migrate.Files.AtStart] does.
func (o Outside) Migrate(ctx context.Context, dataDir string, mayDowngrade bool) error {
	return migrate.Of(o.dir).AtStart(dataDir, mayDowngrade, func() error {
		return o.run(ctx, "migrate", "all", request{}, io.Discard)
	})
}

// Serve does what an Outside asks for by its program's arguments and input.
func (s *Store) Serve(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	if len(args) != 2 {
		return fmt.Errorf("volume: %q is not understood", args)
	}
	var r request
	input := json.NewDecoder(in)
	if err := input.Decode(&r); err != nil {
		return fmt.Errorf("volume: read the request: %w", err)
	}
	switch name := args[1]; args[0] {
	case "survey":
		found, err := s.Survey(ctx, name)
		return errors.Join(err, json.NewEncoder(out).Encode(found))
	case "room":
		room, err := s.FreeSpace(ctx, name, r.Attributes)
		return errors.Join(err, json.NewEncoder(out).Encode(room))
	case "send":
		return s.Send(ctx, name, r.Read, out)
	case "take":
		return s.serveTake(ctx, name, r, io.MultiReader(input.Buffered(), in), json.NewEncoder(out))
	case "export":
		return s.Export(ctx, name, out)
	case "export-snapshot":
		return s.ExportSnapshot(ctx, name, r.Dataset, r.Snapshot, out)
	case "check-import":
		return s.CheckImport(ctx, name, r.Import)
	case "import":
		return s.Import(ctx, name, r.Import, io.MultiReader(input.Buffered(), in))
	case "give":
		return s.giveDirectory(ctx, name, r, out)
	case "receive":
		receipt, err := s.receiveDirectory(ctx, r.Delivery, io.MultiReader(input.Buffered(), in))
		return errors.Join(err, json.NewEncoder(out).Encode(receipt))
	case "link":
		return s.linkLocks(r.LockDir)
	case "discard":
		answer, err := s.Discard(ctx, r.Lock)
		return errors.Join(err, json.NewEncoder(out).Encode(answer))
	case "tidy":
		return RemoveAbandoned(s.dir, s.dir.Volumes().Entry(""))
	case "migrate":
		return migrate.Of(s.dir).Convert()
	case "rm":
		return s.Remove(name)
	}
	return fmt.Errorf("volume: %q is not understood", args)
}

func (s *Store) serveTake(ctx context.Context, name string, r request, archive io.Reader, lines *json.Encoder) error {
	// Progress can't be written only if clusterd is gone, and then the archive ends, too.
	more, last := int64(0), time.Now()
	err := s.Take(ctx, name, r.Take, func(_ context.Context, have []api.VolumeFile, w io.Writer) error {
		if err := lines.Encode(have); err != nil {
			return err
		}
		_, err := io.Copy(w, archive)
		return err
	}, func(bytes int64) {
		if more += bytes; time.Since(last) > 200*time.Millisecond {
			_ = lines.Encode(more)
			more, last = 0, time.Now()
		}
	})
	_ = lines.Encode(more)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return exitcause.Truncated.Mark(err)
	}
	return err
}
