package accesscmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/keptbackup"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// noteOtherWays names the ways into the cluster that clusterctl has made, and that no revocation ends.
// They are notes, because scripts expect only certificates in the list.
func noteOtherWays(ctx context.Context, p *cli.Program, client *api.Client) {
	if p.IsSaved() {
		return
	}
	found, err := rpc.Do(ctx, client, accesscalls.SudoRulesCall, api.None{})
	if api.ExitCode(err) != api.ExitRefused { // only admins see them
		p.NoteAll(sudoNotes(found, err))
	}
	p.NoteAll(backupNotes(keptbackup.List(keptbackup.DefaultDir(p.Getenv))))
}

func sudoNotes(found accesscalls.SudoRules, err error) (notes []string) {
	if err != nil {
		return []string{"the sudo rules of machine add are not known: " + err.Error()}
	}
	for _, rule := range found.Rules {
		note := fmt.Sprintf("the user %s of %s reaches the API as root through sudo, without a password; to end that, on %[2]s: rm %s",
			rule.User, rule.Machine, phrase.ShellWord(rule.File))
		notes = append(notes, strings.Map(phrase.Printable, note))
	}
	if len(found.Unknown) > 0 {
		notes = append(notes, "the sudo rules of machine add are not known for machines that don't answer: "+
			phrase.SomeOf(found.Unknown))
	}
	return notes
}

func backupNotes(all []keptbackup.Backup) (notes []string) {
	for _, b := range all {
		end := "nothing deletes it"
		if !b.Expires.IsZero() {
			end = "it is deleted after " + b.Expires.Local().Format(time.DateOnly)
		}
		notes = append(notes, fmt.Sprintf("whoever reads %s on this computer has a cluster's keys and secrets: it is the backup of an upgrade, with its key; %s",
			phrase.ShellWord(b.Dir), end))
	}
	return notes
}
