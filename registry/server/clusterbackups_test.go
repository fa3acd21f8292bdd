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
	"github.com/clusterd/clusterd/registry/calls/clusterbackup"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/attention"
)

func dailyBackups() clusterbackup.Settings {
	return clusterbackup.Settings{Calendar: "daily", Secret: "backup", Keys: []string{"age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"}}
}

func (r *rig) setRepository(as *api.Client, name string) error {
	return api.SetSecretsCall.Send(r.ctx, as, api.SecretValues{Secrets: []api.SecretValue{{Name: name, Text: []byte("RESTIC_REPOSITORY=/backups")}}})
}

func TestClusterBackupRefusals(t *testing.T) {
	r := newRig(t)
	admin, deployer := r.as(pki.Admin, "ann"), r.deployer("shop")
	must(t, cmp.Or(r.setRepository(admin, "backup"), r.setRepository(deployer, "theirs")))
	for want, change := range map[string]func(*clusterbackup.Settings){
		"not a calendar event": func(s *clusterbackup.Settings) { s.Calendar = "nightly" },
		"it takes daily=":      func(s *clusterbackup.Settings) { s.Keep = "7" },
		"0 public keys":        func(s *clusterbackup.Settings) { s.Keys = nil },
		"key 2 is not":         func(s *clusterbackup.Settings) { s.Keys = append(s.Keys, "AGE-SECRET-KEY-1") },
		"is not set":           func(s *clusterbackup.Settings) { s.Secret = "other" },
		"deployers can change": func(s *clusterbackup.Settings) { s.Secret = "theirs" },
	} {
		s := dailyBackups()
		change(&s)
		if err := rpc.Send(r.ctx, admin, clusterbackup.SetCall, s); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
	must(t, rpc.Send(r.ctx, admin, clusterbackup.SetCall, dailyBackups()))
	for what, err := range map[string]error{
		"an operator chooses the key": rpc.Send(r.ctx, r.as(pki.Operator, "otto"), clusterbackup.SetCall, dailyBackups()),
		"a deployer sets the secret":  r.setRepository(deployer, "backup"),
		"the secret's name is freed":  api.RemoveSecretCall.At("backup").Send(r.ctx, admin, api.None{}),
	} {
		if api.ExitCode(err) != api.ExitRefused {
			t.Errorf("%s: %v", what, err)
		}
	}
	if state, err := rpc.Do(r.ctx, r.as(pki.Viewer, "vera"), clusterbackup.ShowCall, api.None{}); err != nil || state.Settings.Keys != nil {
		t.Errorf("a viewer sees %+v, %v", state.Settings, err)
	}
	if state, err := rpc.Do(r.ctx, deployer, clusterbackup.ShowCall, api.None{}); err != nil || state.Settings != nil {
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
	must(t, cmp.Or(r.setRepository(admin, "backup"), rpc.Send(r.ctx, admin, clusterbackup.SetCall, dailyBackups())))
	finds("")
	r.clock.move(61 * time.Minute)
	finds(clusterbackup.Overdue)
	r.put(registry.BackupResultKey, &registry.BackupResult{Request: 1, Failure: "wrong password"})
	finds(clusterbackup.Failed)
	r.put(registry.BackupResultKey, &registry.BackupResult{Request: 1, DueUnixMs: r.clock.now().UnixMilli()})
	finds("")
	r.clock.move(61 * time.Minute)
	finds(clusterbackup.Overdue)
	must(t, rpc.Send(r.ctx, admin, clusterbackup.RunCall, clusterbackup.Run{}))
	finds("")

	r.put(registry.BackupScheduleKey, &registry.BackupSchedule{Calendar: "daily", Secret: "backup", Request: 2, Paused: true})
	must(t, rpc.Send(r.ctx, admin, clusterbackup.SetCall, dailyBackups()))
	if err := rpc.Send(r.ctx, admin, clusterbackup.RunCall, clusterbackup.Run{}); !strings.Contains(fmt.Sprint(err), "--take-over") {
		t.Errorf("a restored cluster is asked for a backup: %v", err)
	}
	finds(clusterbackup.Paused)
	must(t, rpc.Send(r.ctx, admin, clusterbackup.RunCall, clusterbackup.Run{TakeOver: true}))
	finds("")

	must(t, rpc.Send(api.WithConsent(r.ctx, api.Consent{Subjects: "cluster"}), admin, clusterbackup.EndCall, api.None{}))
	finds("")
}

func TestClusterBackupGivesImagesOnlyToTheLeader(t *testing.T) {
	r := newRig(t)
	pushed := &registry.Image{Name: "docker.io/library/app:1", Digest: "sha256:" + strings.Repeat("a", 64), Copies: 1}
	r.put(registry.ImageKey("app"), pushed)
	r.put(registry.LeaderKey, &registry.Leader{Machine: string(machineA)})
	gets := func(m registry.MachineID) bool {
		return rpc.Send(r.ctx, r.as(pki.Control, string(machineA)), calls.ImageNeedCall, api.ImageNeed{Image: pushed.Order().Image, Machine: m}) == nil
	}
	before := gets(machineA)
	r.put(registry.BackupScheduleKey, &registry.BackupSchedule{})
	if before || !gets(machineA) || gets(machineB) {
		t.Errorf("the leader without a schedule: %v, with one: %v; another machine: %v", before, gets(machineA), gets(machineB))
	}
}
