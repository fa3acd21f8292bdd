package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"
	"unicode/utf8"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
)

// connection finds out once who is at its other end.
type connection struct {
	net.Conn
	find  func() control.Caller
	once  sync.Once
	found control.Caller
}

func (c *connection) caller() control.Caller {
	c.once.Do(func() { c.found = c.find() })
	return c.found
}

type connectionKey struct{}

// withConnection is http.Server.ConnContext for connections whose caller is
// identified by find.
func withConnection(find func(net.Conn) control.Caller) func(context.Context, net.Conn) context.Context {
	return func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, connectionKey{}, &connection{Conn: conn, find: func() control.Caller { return find(conn) }})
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
func callerOf(ctx context.Context) control.Caller {
	if c, ok := ctx.Value(connectionKey{}).(*connection); ok {
		return c.caller()
	}
	return control.Caller{Err: errors.New("the caller is unknown")}
}

// withPerson takes root's word for who is typing, since colleagues share that account. Root could write
// any record anyway. All other callers have a name that the kernel or a certificate has proven.
func withPerson(c control.Caller, header http.Header) control.Caller {
	const bytesMax = 128
	if isRoot := c.Local && c.UID == 0 && c.Err == nil; !isRoot {
		return c
	}
	person, _ := url.QueryUnescape(header.Get(api.HeaderPerson)) // a malformed one is empty
	isHidden := func(r rune) bool { return !unicode.IsPrint(r) || unicode.IsSpace(r) }
	isWord := utf8.ValidString(person) && !strings.ContainsFunc(person, isHidden)
	// The @ keeps it apart from accounts, and from the name of the engine's own changes.
	if isWord && strings.Contains(person, "@") && len(person) <= bytesMax {
		c.Person = person
	}
	return c
}

// tlsCaller reads the caller from the certificate, which the handshake asked
// for but did not verify.
func tlsCaller(credentials *pki.Credentials, conn net.Conn) control.Caller {
	t, ok := conn.(*tls.Conn)
	if !ok {
		return control.Caller{Err: errors.New("the connection is not encrypted")}
	}
	certs := t.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return control.Caller{Err: errors.New("no client certificate was presented")}
	}
	from, _, err := net.SplitHostPort(conn.RemoteAddr().String())
	if err != nil { // ssh has carried the connection to api.TLSSocket
		from = "local"
	}
	id, err := credentials.Verify(certs[0])
	switch {
	case errors.Is(err, pki.ErrForeign):
		return control.Caller{ID: pki.Identity{Role: api.Stranger}, From: from, Cert: certs[0]}
	case err != nil:
		return control.Caller{Err: withRemedy(err, certs[0], time.Now()), From: from, Cert: certs[0]}
	}
	return control.Caller{ID: id, From: from, Cert: certs[0], Sets: pki.SetsOf(certs[0])}
}

// unixCaller reads the caller from the kernel's credentials of the connection.
func unixCaller(conn net.Conn, socket socketFile) control.Caller {
	u, ok := conn.(*net.UnixConn)
	if !ok {
		return control.Caller{Local: true, Err: errors.New("not a unix socket")}
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return control.Caller{Local: true, Err: err}
	}
	var cred *unix.Ucred
	var groups []uint32
	var credErr error
	if err := raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		groups, _ = peerGroups(int(fd)) // nil on an old kernel: the first group counts
	}); err != nil {
		return control.Caller{Local: true, Err: err}
	}
	if credErr != nil {
		return control.Caller{Local: true, Err: fmt.Errorf("read the caller's credentials: %w", credErr)}
	}
	return localCaller(cred.Uid, append(groups, cred.Gid), socket)
}

// localCaller decides: root and members of the socket's group are admins, and others
// viewers if the socket is for everybody.
func localCaller(uid uint32, groups []uint32, socket socketFile) control.Caller {
	name := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	c := control.Caller{Local: true, UID: uid, From: "local", ID: pki.Identity{Name: name}}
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
