package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/connectivity"

	"github.com/clusterd/clusterd/registry"
)

// Space is how much of the room that etcd allows itself its data takes.
type Space struct {
	FileBytes  int64 // of the file; with an outside etcd, of the member that has the most
	LiveBytes  int64 // of those, what holds records and their history
	QuotaBytes int64 // what the file may have
	Full       bool  // etcd said so, and takes no writes until that is cleared
	Outside    bool  // others run this etcd
}

const (
	spaceNotice = 60 // percent of the quota
	spaceAlarm  = 80
	spaceAmple  = 90 // below, a full etcd may be written to again
)

func (s Space) percent() int64 {
	if s.QuotaBytes <= 0 {
		return 0
	}
	return 100 * s.FileBytes / s.QuotaBytes
}

// Notice says what an operator should know, and do; empty while there is ample
// room.
func (s Space) Notice() string {
	fix := "raise EtcdQuotaMiB= on the control machines and restart clusterd there, one after the other"
	if s.Outside {
		fix = "have its administrator compact and defragment it, or raise its --quota-backend-bytes"
	}
	room := fmt.Sprintf("%d %% of etcd's %d MiB", s.percent(), s.QuotaBytes>>20)
	if s.QuotaBytes == 0 { // etcd reports it from 3.6 on
		room = fmt.Sprintf("at %d MiB", s.FileBytes>>20)
	}
	switch {
	case s.Full && s.Outside:
		return fmt.Sprintf("etcd is full (%s): units keep running, but nothing can be changed; %s, and then run etcdctl alarm disarm", room, fix)
	case s.Full:
		return fmt.Sprintf("etcd is full (%s): units keep running, but nothing can be changed; unused space is reclaimed automatically, otherwise %s", room, fix)
	case s.percent() >= spaceAlarm:
		return fmt.Sprintf("%s are used; when etcd is full, nothing can be changed: %s", room, fix)
	case s.percent() >= spaceNotice:
		return fmt.Sprintf("%s are used; before etcd is full, %s", room, fix)
	}
	return ""
}

// level is 0 with ample room, more the worse it is.
func (s Space) level() int {
	switch {
	case s.Full:
		return 3
	case s.percent() >= spaceAlarm:
		return 2
	case s.percent() >= spaceNotice:
		return 1
	}
	return 0
}

// chores are what makes room on a member.
type chores struct {
	compact    bool // forget history, which watches that start far back then lack
	defragment bool // give back what the file has free; the member answers nobody meanwhile
	reopen     bool // clear the alarm that it is full
}

// plan says what to do. turn is whether it is this member's turn to defragment.
func (s Space) plan(turn bool) chores {
	free := s.FileBytes - s.LiveBytes
	reopen := s.Full && s.percent() < spaceAmple
	return chores{
		compact:    s.Full,
		defragment: turn && !reopen && (s.Full && free > s.FileBytes/10 || s.percent() >= spaceNotice/2 && free > s.FileBytes/2),
		reopen:     reopen,
	}
}

const (
	spaceEvery   = 15 * time.Second
	defragAgain  = 10 * time.Minute
	defragTurn   = time.Minute // of each member, one after the other
	choreTimeout = time.Minute
)

// SpaceMonitor watches how much room there is. On a control machine with an embedded
// member it makes some, too; an outside etcd is run by others.
type SpaceMonitor struct {
	Connection *Connection
	Member     *Member       // nil with an outside etcd
	Every      time.Duration // 0: 15 s; it asks the member in this process only
	Log        *slog.Logger

	mu           sync.Mutex
	space        Space
	defragmented time.Time
}

// Space is how it is now. Only how much an outside etcd holds was seen a while ago:
// that takes a connection to each member.
func (k *SpaceMonitor) Space() Space {
	if k.Member != nil {
		return k.Member.space()
	}
	full, err := k.Connection.full()
	k.mu.Lock()
	defer k.mu.Unlock()
	space := k.space
	if err == nil {
		space.Full = full
	}
	return space
}

// Run does the Keeper's work until ctx ends.
func (k *SpaceMonitor) Run(ctx context.Context) {
	tick := time.NewTicker(cmp.Or(k.Every, spaceEvery))
	defer tick.Stop()
	failed := ""
	for ctx.Err() == nil {
		err := k.pass(ctx)
		if now := fmt.Sprint(err); err == nil {
			failed = ""
		} else if now != failed && ctx.Err() == nil {
			k.Log.Warn("space in etcd is not being reclaimed", "error", err)
			failed = now
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

func (k *SpaceMonitor) pass(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, choreTimeout)
	defer cancel()
	if k.Member == nil {
		space, err := k.Connection.space(ctx)
		if err == nil {
			k.note(space)
		}
		return err
	}
	space := k.Member.space()
	k.note(space)
	do := space.plan(k.turn(time.Now()))
	if do.compact {
		if err := k.compact(ctx); err != nil {
			return err
		}
	}
	if do.defragment && (space.Full || time.Since(k.defragmented) > defragAgain) {
		k.defragmented = time.Now()
		k.Log.Info("defragmenting this machine's etcd member", "file_bytes", space.FileBytes, "live_bytes", space.LiveBytes)
		if err := k.Member.etcd.Server.Defragment(); err != nil {
			return fmt.Errorf("defragment etcd: %w", err)
		}
		return nil
	}
	if do.reopen {
		return k.reopen(ctx)
	}
	return nil
}

func (k *SpaceMonitor) note(now Space) {
	k.mu.Lock()
	before := k.space
	k.space = now
	k.mu.Unlock()
	switch {
	case now.level() > before.level():
		k.Log.Warn("etcd is running out of space", "notice", now.Notice(), "file_bytes", now.FileBytes, "live_bytes", now.LiveBytes, "quota_bytes", now.QuotaBytes)
	case now.level() < before.level():
		k.Log.Info("etcd has more free space again", "file_bytes", now.FileBytes, "quota_bytes", now.QuotaBytes)
	}
}

// turn says whether this member may defragment now. It goes by the clock: when
// etcd is full, nothing else can be agreed on.
func (k *SpaceMonitor) turn(now time.Time) bool {
	ids := k.Member.voters()
	slices.Sort(ids)
	slot := int(now.Unix()/int64(defragTurn.Seconds())) % max(len(ids), 1)
	begun := now.Unix() % int64(defragTurn.Seconds())
	return len(ids) == 1 || slot < len(ids) && ids[slot] == k.Member.ID() && begun < int64(defragTurn.Seconds())/2
}

func (k *SpaceMonitor) compact(ctx context.Context) error {
	_, err := k.Connection.Client.Compact(ctx, k.Member.etcd.Server.KV().Rev(), clientv3.WithCompactPhysical())
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return fmt.Errorf("compact etcd: %w", err)
	}
	return nil
}

// reopen clears the alarm that this member is full, and the alarms of former
// members.
func (k *SpaceMonitor) reopen(ctx context.Context) error {
	members := map[uint64]bool{}
	for _, m := range k.Member.etcd.Server.Cluster().Members() {
		members[uint64(m.ID)] = true
	}
	for _, alarm := range k.Member.etcd.Server.Alarms() {
		if alarm.Alarm != etcdserverpb.AlarmType_NOSPACE || alarm.MemberID != k.Member.ID() && members[alarm.MemberID] {
			continue
		}
		if _, err := k.Connection.Client.AlarmDisarm(ctx, &clientv3.AlarmMember{MemberID: alarm.MemberID, Alarm: alarm.Alarm}); err != nil {
			return fmt.Errorf("let etcd be written to again: %w", err)
		}
		k.Log.Info("etcd has free space again and accepts writes", "member", alarm.MemberID)
	}
	return nil
}

// space is asked of the server itself: etcd's call for it reads the file, and
// panics when the member ends meanwhile, as it does when it is removed.
func (m *Member) space() Space {
	server := m.etcd.Server
	full := slices.ContainsFunc(server.Alarms(), func(a *etcdserverpb.AlarmMember) bool { return a.Alarm == etcdserverpb.AlarmType_NOSPACE })
	return Space{FileBytes: server.Backend().Size(), LiveBytes: server.Backend().SizeInUse(), QuotaBytes: server.Cfg.QuotaBackendBytes, Full: full}
}

// space asks each member of an outside etcd.
func (c *Connection) space(ctx context.Context) (Space, error) {
	var most Space
	var failed error
	seen := false
	for _, e := range c.Client.Endpoints() {
		status, err := c.Client.Status(ctx, e)
		if err != nil {
			failed = fmt.Errorf("read etcd's size: %w", err)
			continue
		}
		seen = true
		if one := (Space{status.DbSize, status.DbSizeInUse, status.DbSizeQuota, hasSpaceAlarm(status.Errors), true}); one.percent() >= most.percent() {
			one.Full = one.Full || most.Full
			most = one
		}
	}
	if !seen {
		return Space{}, failed
	}
	return most, nil
}

// full asks whichever member of an outside etcd the connection leads to. It waits for
// no connection: what is asked this often must not hang while etcd is down.
func (c *Connection) full() (bool, error) {
	conn := c.Client.ActiveConnection()
	if conn.GetState() != connectivity.Ready {
		return false, registry.ErrNoAnswer
	}
	ctx, cancel := context.WithTimeout(c.Client.Ctx(), time.Second)
	defer cancel()
	status, err := etcdserverpb.NewMaintenanceClient(conn).Status(ctx, &etcdserverpb.StatusRequest{})
	return hasSpaceAlarm(status.GetErrors()), err
}

func hasSpaceAlarm(alarms []string) bool {
	return slices.ContainsFunc(alarms, func(alarm string) bool { return strings.Contains(alarm, etcdserverpb.AlarmType_NOSPACE.String()) })
}
