package server

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/attention"
)

func dailyBackups() backupcalls.ScheduleSettings {
	return backupcalls.ScheduleSettings{Calendar: "daily", Secret: "backup", Keys: []string{"age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"}}
}

func (r *rig) setRepository(as *api.Client, name string) error {
	return api.SetSecretsCall.Send(r.ctx, as, api.SecretValues{Secrets: []api.SecretValue{{Name: name, Text: []byte("RESTIC_REPOSITORY=/backups")}}})
}

func TestClusterBackupRefusals(t *testing.T) {
	r := newRig(t)
	admin, deployer := r.as(pki.Admin, "ann"), r.deployer("shop")
	must(t, cmp.Or(r.setRepository(admin, "backup"), r.setRepository(deployer, "theirs")))
	for want, change := range map[string]func(*backupcalls.ScheduleSettings){
		"not a calendar event": func(s *backupcalls.ScheduleSettings) { s.Calendar = "nightly" },
		"it takes daily=":      func(s *backupcalls.ScheduleSettings) { s.Keep = "7" },
		"0 public keys":        func(s *backupcalls.ScheduleSettings) { s.Keys = nil },
		"key 2 is not":         func(s *backupcalls.ScheduleSettings) { s.Keys = append(s.Keys, "AGE-SECRET-KEY-1") },
		"is not set":           func(s *backupcalls.ScheduleSettings) { s.Secret = "other" },
		"deployers can change": func(s *backupcalls.ScheduleSettings) { s.Secret = "theirs" },
	} {
		s := dailyBackups()
		change(&s)
		if err := rpc.Send(r.ctx, admin, backupcalls.SetScheduleCall, s); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
	must(t, rpc.Send(r.ctx, admin, backupcalls.SetScheduleCall, dailyBackups()))
	for what, err := range map[string]error{
		"an operator chooses the key": rpc.Send(r.ctx, r.as(pki.Operator, "otto"), backupcalls.SetScheduleCall, dailyBackups()),
		"a deployer sets the secret":  r.setRepository(deployer, "backup"),
		"the secret's name is freed":  api.RemoveSecretCall.At("backup").Send(r.ctx, admin, api.None{}),
	} {
		if api.ExitCode(err) != api.ExitRefused {
			t.Errorf("%s: %v", what, err)
		}
	}
	if state, err := rpc.Do(r.ctx, r.as(pki.Viewer, "vera"), backupcalls.ShowScheduleCall, api.None{}); err != nil ||
		state.Settings.Keys != nil {
		t.Errorf("a viewer sees %+v, %v", state.Settings, err)
	}
	if state, err := rpc.Do(r.ctx, deployer, backupcalls.ShowScheduleCall, api.None{}); err != nil ||
		state.Settings != nil {
		t.Errorf("a deployer sees %+v, %v", state.Settings, err)
	}
}

func TestClusterBackupProblems(t *testing.T) {
	r := newRig(t)
	admin := r.as(pki.Admin, "ann")
	finds := func(want string) {
		t.Helper()
		if found := append(attention.OfClusterBackup(r.ctx, admin), attention.Problem{})[0]; found.Kind != want || found.Unknown {
			t.Errorf("want the problem %q, got %+v", want, found)
		}
	}
	must(t, cmp.Or(r.setRepository(admin, "backup"), rpc.Send(r.ctx, admin, backupcalls.SetScheduleCall, dailyBackups())))
	finds("")
	r.clock.move(61 * time.Minute)
	finds(backupcalls.ScheduleOverdue)
	r.put(registry.BackupResultKey, &registry.BackupResult{Request: 1, Failure: "wrong password"})
	finds(backupcalls.ScheduleFailed)
	r.put(registry.BackupResultKey, &registry.BackupResult{Request: 1, DueUnixMs: r.clock.now().UnixMilli()})
	finds("")
	r.clock.move(61 * time.Minute)
	finds(backupcalls.ScheduleOverdue)
	must(t, rpc.Send(r.ctx, admin, backupcalls.RunScheduleCall, backupcalls.ScheduledRun{}))
	finds("")

	r.put(registry.BackupScheduleKey, &registry.BackupSchedule{Calendar: "daily", Secret: "backup", Request: 2, Paused: true})
	must(t, rpc.Send(r.ctx, admin, backupcalls.SetScheduleCall, dailyBackups()))
	if err := rpc.Send(r.ctx, admin, backupcalls.RunScheduleCall,
		backupcalls.ScheduledRun{}); !strings.Contains(fmt.Sprint(err), "--take-over") {
		t.Errorf("a restored cluster is asked for a backup: %v", err)
	}
	finds(backupcalls.SchedulePaused)
	must(t, rpc.Send(r.ctx, admin, backupcalls.RunScheduleCall, backupcalls.ScheduledRun{TakeOver: true}))
	finds("")

	must(t, rpc.Send(api.WithConsent(r.ctx, api.Consent{Subjects: "cluster"}), admin, backupcalls.EndScheduleCall,
		api.None{}))
	finds("")
}

func TestClusterBackupGivesImagesOnlyToTheLeader(t *testing.T) {
	r := newRig(t)
	pushed := &registry.Image{Name: "docker.io/library/app:1", Digest: "sha256:" + strings.Repeat("a", 64), Copies: 1}
	r.put(registry.ImageKey("app"), pushed)
	r.put(registry.LeaderKey, &registry.Leader{Machine: string(machineA)})
	gets := func(m registry.MachineID) bool {
		return rpc.Send(r.ctx, r.as(pki.Control, string(machineA)), calls.ImageNeedCall,
			api.ImageNeed{Image: pushed.Order().Image, Machine: m}) == nil
	}
	before := gets(machineA)
	r.put(registry.BackupScheduleKey, &registry.BackupSchedule{})
	if before || !gets(machineA) || gets(machineB) {
		t.Errorf("the leader without a schedule: %v, with one: %v; another machine: %v", before, gets(machineA), gets(machineB))
	}
}
