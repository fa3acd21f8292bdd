package newsite

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/backupcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/ingresscmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/volumecmd"
	"github.com/clusterd/clusterd/cmd/internal/siterestore"
	"github.com/clusterd/clusterd/registry/api"
)

// Site is a cluster whose registry was restored.
type Site struct {
	*cli.Program
	API        *api.Client
	Backup     siterestore.Backup
	Repository []byte // the text with which the backup was read
}

// Describe returns the whole plan for a backup.
func Describe(b siterestore.Backup) string {
	text := b.Plan
	if b.StaleSecret != "" {
		text += "The secret " + b.StaleSecret + " had another address or password, and gets the content of your file.\n"
	}
	text += "A new machine replaces a lost one with its host name or ID; units whose data there has no backup then wait.\n"
	if b.HasSurvivors {
		return text + "Some of its machines still answer, and rejoin. They may have newer data, so no volume is restored.\n"
	}
	return text + "The volumes get their latest backups.\n" +
		"This cluster then continues the backups. If the old one still runs, its backups are refused from then on.\n"
}

// Finish goes on after an application that can't be restored, since the others are needed all the same.
func (s Site) Finish(ctx context.Context) error {
	if name := s.Backup.StaleSecret; name != "" {
		s.GiveConsent() // the plan has named the change
		text := api.SecretText{Text: s.Repository, Why: "machine add --restore"}
		if _, err := s.API.SetSecret(ctx, name, text); err != nil {
			return fmt.Errorf("set the secret %s: %w", name, err)
		}
	}
	if s.Backup.HasSurvivors {
		s.Warn("no volume is restored, and backups are paused; once the other machines are back, clusterctl status names the commands")
		return ingresscmd.PrintRecords(ctx, s.Program, s.API)
	}
	unrestored := volumecmd.RestoreMissing(ctx, s.Program, s.API)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// The records come first, since the next backup reads all data again.
	unlisted := ingresscmd.PrintRecords(ctx, s.Program, s.API)
	volumesPaused := volumecmd.TakeOverRestored(ctx, s.Program, s.API)
	return errors.Join(unrestored, unlisted, volumesPaused, backupcmd.TakeOver(ctx, s.Program, s.API))
}
