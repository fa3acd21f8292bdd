package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"unsafe"

	"github.com/clusterd/clusterd/registry/pki"
	"golang.org/x/sys/unix"
)

// stranger is the role of a TLS client whose certificate is not the cluster's.
const stranger pki.Role = "stranger"

// Caller is the client that makes a call.
type Caller struct {
	ID    pki.Identity
	Local bool              // over the unix socket
	UID   uint32            // when local
	From  string            // the address; "local" when local
	Cert  *x509.Certificate // nil when local
	Err   error             // why a certificate of ours gives no role; id is then empty
}

func (c Caller) String() string {
	switch {
	case c.Local:
		return c.ID.Name + " on this machine"
	case c.ID.Role == stranger:
		return "a client with a certificate of another authority"
	}
	return fmt.Sprintf("%s with role %s", c.ID.Name, c.ID.Role)
}

// IsMachine says whether the caller has shown the certificate of a machine of the cluster.
func (c Caller) IsMachine() bool {
	return c.Err == nil && (c.ID.Role == pki.Machine || c.ID.Role == pki.Control)
}

// connection finds out once who is at its other end.
type connection struct {
	net.Conn
	find  func() Caller
	once  sync.Once
	found Caller
}

func (c *connection) caller() Caller {
	c.once.Do(func() { c.found = c.find() })
	return c.found
}

type connectionKey struct{}

// withConnection is http.Server.ConnContext for connections whose caller is
// identified by find.
func withConnection(find func(net.Conn) Caller) func(context.Context, net.Conn) context.Context {
	return func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, connectionKey{}, &connection{Conn: conn, find: func() Caller { return find(conn) }})
	}
}

// connOf is the connection that a call came over; nil when it isn't one of ours.
func connOf(ctx context.Context) net.Conn {
	if c, ok := ctx.Value(connectionKey{}).(*connection); ok {
		return c.Conn
	}
	return nil
}

// callerOf returns who made a call; nobody when the connection isn't one of ours.
func callerOf(ctx context.Context) Caller {
	if c, ok := ctx.Value(connectionKey{}).(*connection); ok {
		return c.caller()
	}
	return Caller{Err: errors.New("it is not known who calls")}
}

// tlsCaller reads the caller from the certificate, which the handshake asked
// for but did not verify.
func tlsCaller(credentials *pki.Credentials, conn net.Conn) Caller {
	t, ok := conn.(*tls.Conn)
	if !ok {
		return Caller{Err: errors.New("the connection is not encrypted")}
	}
	certs := t.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return Caller{Err: errors.New("no certificate was shown")}
	}
	from, _, _ := net.SplitHostPort(conn.RemoteAddr().String()) // TCP's always has a port
	id, err := credentials.Verify(certs[0])
	switch {
	case errors.Is(err, pki.ErrForeign):
		return Caller{ID: pki.Identity{Role: stranger}, From: from, Cert: certs[0]}
	case err != nil:
		return Caller{Err: err, From: from, Cert: certs[0]}
	}
	return Caller{ID: id, From: from, Cert: certs[0]}
}

// unixCaller reads the caller from the kernel's credentials of the connection.
func unixCaller(conn net.Conn, socket socketFile) Caller {
	u, ok := conn.(*net.UnixConn)
	if !ok {
		return Caller{Local: true, Err: errors.New("not a unix socket")}
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return Caller{Local: true, Err: err}
	}
	var cred *unix.Ucred
	var groups []uint32
	var credErr, groupsErr error
	if err := raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		groups, groupsErr = peerGroups(int(fd))
	}); err != nil {
		return Caller{Local: true, Err: err}
	}
	if credErr != nil {
		return Caller{Local: true, Err: fmt.Errorf("read the caller's credentials: %w", credErr)}
	}
	if groupsErr != nil {
		groups = nil // an old kernel: the first group counts
	}
	return localCaller(cred.Uid, append(groups, cred.Gid), socket)
}

// localCaller decides: root and members of the socket's group are admins, and others
// viewers if the socket is for everybody.
func localCaller(uid uint32, groups []uint32, socket socketFile) Caller {
	name := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	c := Caller{Local: true, UID: uid, From: "local", ID: pki.Identity{Name: name}}
	switch {
	case uid == 0 || slices.Contains(groups, socket.group):
		c.ID.Role = pki.Admin
	case socket.public:
		c.ID.Role = pki.Viewer
	default:
		c.Err = fmt.Errorf("user %s is neither root nor in the group that owns the socket (%d)", name, socket.group)
	}
	return c
}

// peerGroups are the supplementary groups of a unix socket's other end.
func peerGroups(fd int) ([]uint32, error) {
	groups := make([]uint32, 64)
	for {
		size := uint32(len(groups) * 4)
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&groups[0])), uintptr(unsafe.Pointer(&size)), 0)
		switch {
		case errno == 0:
			return groups[:size/4], nil
		case errno == unix.ERANGE && len(groups) < 1<<16:
			groups = make([]uint32, size/4)
		default:
			return nil, errno
		}
	}
}

// socketFile is what a unix socket's file says of who may use it.
type socketFile struct {
	group  uint32
	public bool // everybody may connect
}

func socketAt(path string) (socketFile, error) {
	info, err := os.Stat(path)
	if err != nil {
		return socketFile{}, err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return socketFile{}, errors.New("no owner known")
	}
	return socketFile{group: stat.Gid, public: info.Mode().Perm()&0o002 != 0}, nil
}
