package etcd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/clusterd/clusterd/registry"
)

// callTimeout bounds every call but watches.
const callTimeout = 5 * time.Second

// Store is the registry in etcd, under a prefix.
type Store struct {
	conn    *Connection
	prefix  string
	watches watchSet
}

var _ registry.Store = (*Store)(nil)

// DefaultPrefix is where clusters keep their state unless told otherwise.
const DefaultPrefix = "/clusterd/"

// NewStore returns the registry stored under prefix, which ends in a slash. The
// caller still has to close the connection.
func NewStore(conn *Connection, prefix string) *Store {
	return &Store{conn: conn, prefix: prefix}
}

// bounds are what etcd calls a range: an empty end means the single key.
func (s *Store) bounds(r registry.Range) (key, end string) {
	if r.To == "" {
		return s.prefix + r.From, ""
	}
	return s.prefix + r.From, s.prefix + r.To
}

// Range implements registry.Records. An etcd in this process may answer before
// it looks whether the call has ended, so that is looked at first, here and
// below.
func (s *Store) Range(ctx context.Context, r registry.Range) (registry.Snapshot, error) {
	c := s.begin(ctx)
	defer c.cancel()
	if ended := ctx.Err(); ended != nil {
		return registry.Snapshot{}, c.failed("read "+r.Name(), ended)
	}
	key, end := s.bounds(r)
	var opts []clientv3.OpOption
	if end != "" {
		opts = append(opts, clientv3.WithRange(end), clientv3.WithSort(clientv3.SortByKey, clientv3.SortAscend))
	}
	resp, err := s.conn.Client.Get(c, key, opts...)
	if err != nil {
		return registry.Snapshot{}, c.failed("read "+r.Name(), err)
	}
	snapshot := registry.Snapshot{Revision: registry.Revision(resp.Header.Revision)}
	for _, kv := range resp.Kvs {
		snapshot.Records = append(snapshot.Records, s.record(kv))
	}
	return snapshot, nil
}

// key is what the registry calls a key of etcd's.
func (s *Store) key(k []byte) string {
	return string(bytes.TrimPrefix(k, []byte(s.prefix)))
}

func (s *Store) record(kv *mvccpb.KeyValue) registry.Record {
	return registry.Record{
		Key:      s.key(kv.Key),
		Value:    kv.Value,
		Created:  registry.Revision(kv.CreateRevision),
		Modified: registry.Revision(kv.ModRevision),
		Lease:    registry.LeaseID(kv.Lease),
	}
}

// OpsMax implements registry.Records.
func (s *Store) OpsMax() int { return s.conn.opsMax }

// Commit implements registry.Records.
func (s *Store) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if err := registry.CheckTransaction(preconditions, ops, s.OpsMax()); err != nil {
		return 0, fmt.Errorf("write: %w", err)
	}
	c := s.begin(ctx)
	defer c.cancel()
	if ended := ctx.Err(); ended != nil {
		return 0, c.failed("write "+subject(ops), ended)
	}
	request := &etcdserverpb.TxnRequest{Compare: s.compares(preconditions), Success: s.operations(ops)}
	if len(ops) == 0 && len(preconditions) > 0 {
		// Without a read, etcd compares with what one member knows, which may be behind.
		first := &etcdserverpb.RangeRequest{Key: request.Compare[0].Key, KeysOnly: true}
		request.Success = []*etcdserverpb.RequestOp{{Request: &etcdserverpb.RequestOp_RequestRange{RequestRange: first}}}
	}
	resp, err := s.conn.KV.Txn(c, request, grpc.WaitForReady(true)) // as etcd's client does
	if err != nil {
		return 0, c.failed("write "+subject(ops), err)
	}
	if !resp.Succeeded {
		return 0, fmt.Errorf("write %s: %w", subject(ops), registry.ErrPrecondition)
	}
	return registry.Revision(resp.Header.Revision), nil
}

// compares and operations are made for etcd directly: its client's own would be
// copied twice on their way, which counts where thousands are written a second.
func (s *Store) compares(preconditions []registry.Precondition) []*etcdserverpb.Compare {
	all := make([]*etcdserverpb.Compare, len(preconditions))
	for i, g := range preconditions {
		c := &etcdserverpb.Compare{Key: []byte(s.prefix + g.Key)}
		if g.Created != 0 {
			c.Target = etcdserverpb.Compare_CREATE
			c.TargetUnion = &etcdserverpb.Compare_CreateRevision{CreateRevision: int64(g.Created)}
		} else {
			c.Target = etcdserverpb.Compare_MOD
			c.TargetUnion = &etcdserverpb.Compare_ModRevision{ModRevision: int64(g.Modified)}
		}
		all[i] = c
	}
	return all
}

func (s *Store) operations(ops []registry.Op) []*etcdserverpb.RequestOp {
	all := make([]*etcdserverpb.RequestOp, len(ops))
	for i, op := range ops {
		if op.Delete == (registry.Range{}) {
			put := &etcdserverpb.PutRequest{Key: []byte(s.prefix + op.Key), Value: op.Value, Lease: int64(op.Lease)}
			all[i] = &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestPut{RequestPut: put}}
			continue
		}
		key, end := s.bounds(op.Delete)
		gone := &etcdserverpb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}
		all[i] = &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestDeleteRange{RequestDeleteRange: gone}}
	}
	return all
}

// Grant implements registry.Leases. etcd grants whole seconds, rounded up here.
func (s *Store) Grant(ctx context.Context, id registry.LeaseID, ttl time.Duration) (registry.LeaseID, error) {
	if ttl <= 0 || id < 0 {
		return 0, fmt.Errorf("make lease %d of %v: %w", id, ttl, registry.ErrInvalid)
	}
	c := s.begin(ctx)
	defer c.cancel()
	if ended := ctx.Err(); ended != nil {
		return 0, c.failed("make a lease", ended)
	}
	seconds := int64((ttl + time.Second - 1) / time.Second)
	resp, err := s.conn.Lease.LeaseGrant(c, &etcdserverpb.LeaseGrantRequest{TTL: seconds, ID: int64(id)})
	if id != 0 && errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseExist) {
		if _, err := s.KeepAlive(ctx, id); err != nil {
			return 0, err
		}
		return id, nil
	}
	if err != nil {
		return 0, c.failed("make a lease", err)
	}
	return registry.LeaseID(resp.ID), nil
}

// Revoke implements registry.Leases.
func (s *Store) Revoke(ctx context.Context, id registry.LeaseID) error {
	c := s.begin(ctx)
	defer c.cancel()
	if _, err := s.conn.Client.Revoke(c, clientv3.LeaseID(id)); err != nil {
		return c.failed(fmt.Sprintf("end lease %x", int64(id)), err)
	}
	return nil
}

// LeaseLeft is how long a lease lasts if nobody keeps it alive.
func (s *Store) LeaseLeft(ctx context.Context, id registry.LeaseID) (time.Duration, error) {
	c := s.begin(ctx)
	defer c.cancel()
	resp, err := s.conn.Client.TimeToLive(c, clientv3.LeaseID(id))
	if err != nil {
		return 0, c.failed(fmt.Sprintf("look at lease %x", int64(id)), err)
	}
	return time.Duration(max(resp.TTL, 0)) * time.Second, nil
}

// call is one call's context, with what is needed to explain its failure.
type call struct {
	context.Context
	cancel   context.CancelFunc
	parent   context.Context
	conn     *Connection
	attempts *attempts
}

func (s *Store) begin(parent context.Context) call {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(parent), callTimeout)
	ctx, tries := withAttempts(ctx)
	return call{ctx, cancel, parent, s.conn, tries}
}

// failed turns an error of etcd's into one of the registry's.
func (c call) failed(what string, err error) error {
	if ended := c.parent.Err(); ended != nil {
		if c.attempts.last != nil {
			return fmt.Errorf("%s: %w (%s: %s)", what, ended, c.conn.where, reason(c.attempts.last))
		}
		return fmt.Errorf("%s: %w", what, ended)
	}
	sentinel := classify(err)
	if sentinel == registry.ErrNoAnswer {
		if c.Err() != nil && c.attempts.last != nil {
			err = c.attempts.last
		}
		return fmt.Errorf("%s: %w: %s: %s; %s", what, sentinel, c.conn.where, reason(err), c.conn.fix)
	}
	if sentinel == registry.ErrFull {
		return fmt.Errorf("%s: %w: etcd's quota is used up; %sclusterctl list-machines shows details", what, sentinel, c.conn.room)
	}
	if sentinel == registry.ErrRemoved {
		return fmt.Errorf("%s: %w", what, sentinel)
	}
	if errors.Is(rpctypes.Error(err), rpctypes.ErrAuthFailed) {
		return fmt.Errorf("%s: %w: %s; if the password was changed, write the new one to EtcdPasswordFile= and restart clusterd", what, sentinel, reason(err))
	}
	if errors.Is(rpctypes.Error(err), rpctypes.ErrPermissionDenied) {
		return fmt.Errorf("%s: %w: %s; correct EtcdUser= or KeyPrefix=, or have etcd's administrator permit it", what, sentinel, reason(err))
	}
	return fmt.Errorf("%s: %w: %s", what, sentinel, reason(err))
}

func reason(err error) string {
	if errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded {
		return fmt.Sprintf("nothing within %v", callTimeout)
	}
	if s, ok := status.FromError(err); ok {
		return s.Message()
	}
	return err.Error()
}

// RefusedMark begins the text of every refusal by a gate; a watch's refusal has
// no status code to recognise it by.
const RefusedMark = "gate refuses "

// RemovedMark is how a gate says registry.ErrRemoved. Machines of all releases look for
// these very words, so they stay, whatever that error says to people.
const RemovedMark = "refused: the machine was removed from the cluster; join it anew: clusterd join TOKEN"

// classify names the registry's sentinel for an error of etcd's or gRPC's.
func classify(err error) error {
	err = rpctypes.Error(err)
	for _, known := range []struct{ etcd, sentinel error }{
		{rpctypes.ErrCompacted, registry.ErrCompacted},
		{rpctypes.ErrLeaseNotFound, registry.ErrLeaseGone},
		{rpctypes.ErrNoSpace, registry.ErrFull},
		{rpctypes.ErrPermissionDenied, registry.ErrRefused},
		{rpctypes.ErrAuthFailed, registry.ErrRefused},
		{rpctypes.ErrUserEmpty, registry.ErrRefused},
		{rpctypes.ErrTooManyRequests, registry.ErrNoAnswer},
		{rpctypes.ErrRequestTooLarge, registry.ErrInvalid},
	} {
		if errors.Is(err, known.etcd) {
			return known.sentinel
		}
	}
	if text := err.Error(); strings.Contains(text, RefusedMark) {
		if strings.Contains(text, RemovedMark) || strings.Contains(text, registry.ErrRemoved.Error()) {
			return registry.ErrRemoved
		}
		return registry.ErrRefused
	}
	var coded rpctypes.EtcdError
	code := status.Code(err)
	if errors.As(err, &coded) {
		code = coded.Code()
	}
	switch code {
	case codes.PermissionDenied, codes.Unauthenticated:
		return registry.ErrRefused
	case codes.InvalidArgument, codes.OutOfRange, codes.ResourceExhausted, codes.Unimplemented:
		return registry.ErrInvalid
	}
	return registry.ErrNoAnswer
}

// subject names what a transaction writes, short enough for a log line.
func subject(ops []registry.Op) string {
	if len(ops) == 0 {
		return "nothing"
	}
	first := ops[0].Key
	if first == "" {
		first = ops[0].Delete.Name()
	}
	if len(ops) == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, len(ops)-1)
}
