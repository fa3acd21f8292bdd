package clusterbackups

import (
	"context"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/volume/repository"
	"github.com/clusterd/clusterd/unit"
)

const (
	keysMax = 32
	// overdueAfter is how long after its time a backup may end.
	overdueAfter = time.Hour
	takeOver     = "clusterctl backup --take-over"
)

type handlers struct {
	*control.Env
	*control.Writer
	authority *pki.Authority
}

// Routes are the calls about the schedule. e is what the caller sees, so a deployer finds none.
func Routes(e *control.Env, w *control.Writer, authority *pki.Authority) []handler.Route {
	h := handlers{e, w, authority}
	return []handler.Route{
		handler.Query(backupcalls.ShowScheduleCall, h.show),
		handler.Action(backupcalls.SetScheduleCall, h.set),
		handler.Action(backupcalls.EndScheduleCall, h.end),
		handler.Action(backupcalls.RunScheduleCall, h.run),
	}
}

func (h handlers) show(ctx context.Context, caller control.Caller) (*backupcalls.ScheduleState, error) {
	p, err := h.Recent(ctx)
	if err != nil {
		return nil, err
	}
	rec, scheduled := p.View.Get(registry.BackupScheduleKey)
	if !scheduled {
		return &backupcalls.ScheduleState{}, nil
	}
	s, err := registry.Decode[registry.BackupSchedule](rec)
	if err != nil {
		return nil, err
	}
	state := describe(p, s)
	if caller.ID.Role == pki.Admin {
		state.Settings.Keys = s.Recipients
	}
	return state, nil
}

func describe(p *status.Snapshot, s *registry.BackupSchedule) *backupcalls.ScheduleState {
	result := registry.Lookup[registry.BackupResult](p.View, registry.BackupResultKey)
	state := &backupcalls.ScheduleState{Settings: &backupcalls.ScheduleSettings{Calendar: s.Calendar, Secret: s.Secret,
		Keep: s.Keep},
		Pending: result.GetRequest() != s.Request, Due: time.UnixMilli(result.GetDueUnixMs())}
	if state.Pending {
		state.Due = time.UnixMilli(s.RequestedUnixMs)
		state.Progress = result.GetProgress()
	}
	if result.GetSnapshot() != "" {
		state.Last = backupcalls.ClusterBackup{ID: result.Snapshot, Time: time.UnixMilli(result.LastUnixMs), Images: int(result.Images), Local: result.Local}
	}
	const again = "clusterctl backup --now"
	switch {
	case s.Paused:
		state.Pending, state.Due = false, time.Time{}
		state.Problem = backupcalls.ScheduleProblem{Kind: backupcalls.SchedulePaused,
			What: "is paused since the cluster was restored", Next: "unless this is a drill: " + takeOver}
	case result.GetFailure() != "":
		state.Problem = backupcalls.ScheduleProblem{Kind: backupcalls.ScheduleFailed, What: "has failed: " + result.Failure, Next: "correct that; then: " + again}
	case p.Now.Sub(state.Due) > overdueAfter:
		state.Problem = backupcalls.ScheduleProblem{Kind: backupcalls.ScheduleOverdue, What: "is not complete an hour after its time", Next: again}
	}
	return state
}

func check(in backupcalls.ScheduleSettings) error {
	if in.Calendar == "" || !(unit.Backup{Calendar: in.Calendar}).HasValidCalendars() {
		return api.BadRequest("the schedule %q is not a calendar event of systemd.time(7); write one such as daily", in.Calendar)
	}
	if _, err := unit.ParseBackupKeep(in.Keep); err != nil {
		return api.BadRequest("keep %q: %v", in.Keep, err)
	}
	if !unit.IsSecretName(in.Secret) {
		return api.BadRequest("%q is not the name of a secret; see clusterctl secret list", in.Secret)
	}
	if len(in.Keys) == 0 || len(in.Keys) > keysMax {
		return api.BadRequest("%d public keys; give 1 to %d", len(in.Keys), keysMax)
	}
	if _, err := backup.ParseRecipients(in.Keys...); err != nil {
		return api.BadRequest("%v", err)
	}
	return nil
}

// set leaves a pause as it is: a drill may run the script that has set production up.
func (h handlers) set(r *handler.Request, in backupcalls.ScheduleSettings) error {
	if err := check(in); err != nil {
		return err
	}
	err := h.request(r, func(s *registry.BackupSchedule) error {
		s.Calendar = in.Calendar
		s.Secret = in.Secret
		s.Keep = strings.TrimSpace(in.Keep)
		s.Recipients = in.Keys
		s.Who = r.Caller.Author()
		return nil
	})
	if err == nil {
		r.Audit.Add("schedule", in.Calendar, "secret", in.Secret, "keep", in.Keep)
	}
	return err
}

func (h handlers) run(r *handler.Request, in backupcalls.ScheduledRun) error {
	err := h.request(r, func(s *registry.BackupSchedule) error {
		if s.Calendar == "" {
			return api.NotFound("the cluster has no schedule of backups; set one: clusterctl backup --schedule daily --to-key KEY")
		}
		if s.Paused && !in.TakeOver {
			return api.Conflict("backups are paused since the cluster was restored; unless this is a drill: " + takeOver)
		}
		s.Paused, s.NewRepository = false, in.NewRepository
		return nil
	})
	if err == nil {
		r.Audit.Add("take-over", in.TakeOver, "new-repository", in.NewRepository)
	}
	return err
}

// request changes the schedule, and asks for a backup at once.
func (h handlers) request(r *handler.Request, change func(*registry.BackupSchedule) error) error {
	if err := repository.CheckWriter(h.Cluster); err != nil {
		return err
	}
	_, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		s := registry.Lookup[registry.BackupSchedule](p.View, registry.BackupScheduleKey)
		if s == nil {
			s = &registry.BackupSchedule{}
		}
		s.NewRepository = false
		if err := change(s); err != nil {
			return nil, nil, err
		}
		if _, err := secrets.ForClusterBackup(p.View, h.authority, s.Secret); err != nil {
			return nil, nil, err
		}
		s.Request, s.RequestedUnixMs = s.Request+1, p.Now.UnixMilli()
		return []registry.Precondition{p.View.Unchanged(registry.BackupScheduleKey)}, []registry.Op{{Key: registry.BackupScheduleKey, Value: registry.Encode(s)}}, nil
	})
	return err
}

func (h handlers) end(r *handler.Request, _ api.None) error {
	_, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		_, isScheduled := p.View.Get(registry.BackupScheduleKey)
		losses := unprotect.In(unprotect.Change{EndsClusterBackups: isScheduled})
		if err := r.Consent().Check(losses); err != nil {
			return nil, nil, err
		}
		return nil, []registry.Op{
			{Delete: registry.Single(registry.BackupScheduleKey)},
			{Delete: registry.Single(registry.BackupResultKey)},
		}, nil
	})
	return err
}
