package handler

import (
	"context"
	"io"

	"github.com/clusterd/clusterd/registry/api"
)

type roleKey struct{}

// BindToRole notes that a call is answered from a control machine's copy of the registry, which gets
// changes until role ends.
func (r *Request) BindToRole(role context.Context) {
	r.Request = r.WithContext(context.WithValue(r.Context(), roleKey{}, role))
}

// FollowContext is StreamContext for a stream of the registry's changes. It also ends with the control
// role, as in a rotation of the keys, so that the follower asks again. Other streams outlast the role.
func (r *Request) FollowContext() (context.Context, context.CancelFunc) {
	stream, endStream := r.StreamContext()
	role, isBound := r.Context().Value(roleKey{}).(context.Context)
	if !isBound {
		return stream, endStream
	}
	ctx, cancel := context.WithCancelCause(stream)
	unhook := context.AfterFunc(role, func() { cancel(RoleEnded()) })
	return ctx, func() {
		unhook()
		cancel(nil)
		endStream()
	}
}

// Follow is Stream with FollowContext.
func (r *Request) Follow(send func(ctx context.Context, out io.Writer) error) error {
	ctx, cancel := r.FollowContext()
	defer cancel()
	out := r.Open()
	out.End(0, send(ctx, out))
	return nil
}

// RoleEnded sends a follower to another control machine.
func RoleEnded() error { return api.NoAnswer("this machine no longer serves as a control machine") }
