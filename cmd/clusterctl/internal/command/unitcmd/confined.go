package unitcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
)

// refuse adds a line that a deployer may not use, at its place in the file or drop-in.
func (v *verified) refuse(d unitfile.Source, line int, what, fix string) {
	e := unit.SyntaxError{Line: line, What: what, Fix: fix}
	v.add(finding{Text: d.LocateMessage(strings.TrimPrefix(e.Error(), ":")), Refused: true})
}

// verifyConfinedAlone makes the checks of a deployer's files that need no cluster.
func verifyConfinedAlone(files []unitfile.Source, results []*verified) {
	for i, d := range files {
		if !results[i].OK {
			continue
		}
		checked := confine.Check(d.Name, d.Text, func(unit.Hash) []byte { return nil })
		for _, e := range checked.Refused {
			results[i].refuse(d, e.Line, e.What, e.Fix)
		}
		for _, need := range checked.Needs {
			if need.Kind == confine.Priority { // no grant allows it
				what, fix := confine.PriorityRefusal()
				results[i].refuse(d, need.Line, what, fix)
			}
		}
	}
}

// verifyConfined asks the cluster which lines a deployer of a set may not use. Without a set, the
// cluster checks only if the caller is a deployer.
func verifyConfined(ctx context.Context, client *api.Client, set string, provided compose.Needs, files []unitfile.Source, results []*verified) error {
	request := api.ConfinedRequest{Set: set}
	for _, s := range provided.Secrets {
		request.AssumeSecrets = append(request.AssumeSecrets, s.Name)
	}
	at := map[unit.Name]int{}
	twice := ""
	for i, d := range files {
		if _, err := unit.Parse(string(d.Name), d.Text); err != nil {
			continue // it is reported already
		}
		if _, taken := at[d.Name]; taken {
			twice = string(d.Name)
			continue
		}
		at[d.Name] = i // also one with errors, since the others may name it
		request.Files = append(request.Files, api.VerifyFile{Name: d.Name, File: d.Text})
	}
	if len(at) == 0 {
		return nil
	}
	answer, err := api.VerifyConfinedCall.Do(ctx, client, request)
	switch {
	case err != nil && set == "" && api.ExitCode(err) != api.ExitUsage:
		return nil // the next call reports the error
	case err != nil:
		return fmt.Errorf("verify: %w", err)
	case answer.Set != "" && twice != "":
		return api.BadRequest("verify: two files make %s, and the application %s can have only one; verify them separately", twice, answer.Set)
	}
	wrong := map[unit.Name]bool{}
	for name, i := range at {
		wrong[name] = !results[i].OK
	}
	for _, warning := range answer.Warnings {
		name, rest, _ := strings.Cut(warning, ":")
		if i, ok := at[unit.Name(name)]; ok {
			results[i].add(finding{Text: files[i].LocateMessage(rest), Warning: true})
		}
	}
	for _, r := range answer.Refused {
		if i, ok := at[r.Unit]; ok && !wrong[r.Unit] {
			results[i].refuse(files[i], r.Line, r.What, r.Fix)
		}
	}
	return nil
}
