package tools

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// Entries writes entries of this machine's journal to w in journalctl's JSON form, until
// the last one or, when following, until ctx ends, which is not an error.
func (t *Runner) Entries(ctx context.Context, r api.JournalRequest, w io.Writer) error {
	var said strings.Builder
	exit, err := runTool(ctx, 0, w, &said, "journalctl", journalArgs(r)...)
	if exit == 1 && said.Len() == 0 {
		return nil // nothing matches --grep
	} else if err != nil && said.Len() > 0 { // of a pattern or a time that it doesn't understand
		return api.BadRequest("read journal: %s", strings.TrimSpace(said.String()))
	} else if err != nil {
		return fmt.Errorf("read journal: %w", err)
	}
	return nil
}

// journalArgs asks journalctl(1) for what a request does.
func journalArgs(r api.JournalRequest) []string {
	args := []string{"--no-pager", "--quiet", "--all", "--output=json", "--lines=" + lines(r.Lines)}
	flag := func(name, value string) {
		if value != "" {
			args = append(args, "--"+name+"="+value)
		}
	}
	for _, u := range r.Units {
		flag("unit", u)
	}
	if len(r.Show) > 0 {
		flag("output-fields", strings.Join(r.Show, ","))
	}
	for _, after := range r.After { // this machine's
		flag("after-cursor", after)
	}
	if len(r.After) == 0 { // journalctl takes one of them
		flag("since", r.Since)
	}
	flag("until", r.Until)
	flag("priority", r.Priority)
	flag("grep", r.Grep)
	flag("boot", r.Boot)
	if r.Follow {
		args = append(args, "--follow")
	} else if r.Reverse {
		args = append(args, "--reverse")
	}
	args = append(args, "--")
	for i, fields := range r.Fields {
		if i > 0 {
			args = append(args, "+")
		}
		args = append(args, fields...)
	}
	return args
}

func lines(n int) string {
	if n < 0 {
		return "all"
	}
	return strconv.Itoa(n)
}
