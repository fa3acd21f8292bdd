package sshhost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/internal/prompt"
)

// Login describes how a [Shell] became root's.
type Login struct {
	User         string
	Sudo         bool
	SudoPassword bool           // sudo asks for one
	Server       netip.AddrPort // where the connection arrived, as the machine sees it; zero: unknown
	Client       netip.Addr     // where it came from, likewise
}

// Dialer opens shells. Dial one machine at a time, since ssh and sudo may ask on the terminal.
type Dialer struct {
	Stderr io.Writer // gets the messages of all ssh processes, concurrently; nil: nobody
	// Password asks for sudo's password; nil: there is nobody to ask. An answer goes only to the
	// machine for which it was given.
	Password func(ctx context.Context, question string) ([]byte, error)
}

// AskPassword returns a [Dialer.Password] that asks on the terminal; nil without one.
func AskPassword(w io.Writer) func(context.Context, string) ([]byte, error) {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return nil
	}
	return func(ctx context.Context, question string) ([]byte, error) { return prompt.Hidden(ctx, w, question) }
}

// Dial logs in and becomes root. The caller closes the shell, and names the target in errors.
func (d *Dialer) Dial(ctx context.Context, t Target) (*Shell, error) {
	s, err := start(ctx, t, d.Stderr)
	if errors.Is(err, ErrDisconnected) {
		return nil, fmt.Errorf("%w; check that this works: ssh %s", err, t.URL())
	}
	if err != nil {
		return nil, err
	}
	if err := d.becomeRoot(ctx, s, t); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

const loginScript = `echo "uid $(id -u)"; echo "user $(id -un)"; echo "connection $SSH_CONNECTION"
if [ "$(id -u)" != 0 ] && command -v sudo >/dev/null; then
	if sudo -k -n /bin/sh -c :; then echo sudo free; else echo sudo password; fi
fi`

func (d *Dialer) becomeRoot(ctx context.Context, s *Shell, t Target) error {
	out, err := s.Run(ctx, loginScript, nil)
	if err != nil {
		return err
	}
	said := parseFields(out)
	s.Login = Login{User: said.Get("user"), Sudo: said.Has("sudo"), SudoPassword: said.Get("sudo") == "password"}
	if words := strings.Fields(said.Get("connection")); len(words) == 4 {
		ip, _ := netip.ParseAddr(words[2])
		s.Server = netip.AddrPortFrom(ip.Unmap(), uint16(leadingNumber(words[3])))
		from, _ := netip.ParseAddr(words[0])
		s.Client = from.Unmap()
	}
	var password []byte
	switch {
	case said.Get("uid") == "0":
		return nil
	case !s.Sudo:
		return fmt.Errorf("%s is not root, and the machine has no sudo; log in as root", s.User)
	case s.SudoPassword:
		if password, err = d.askUntilAccepted(ctx, s, t); err != nil {
			return err
		}
	}
	// Root's shell skips its input up to the mark, so a password that sudo leaves is never run.
	root := fmt.Sprintf(`while read -r line && [ "$line" != %s ]; do :; done; %s; exec /bin/sh`, s.mark, s.printMark("0"))
	if _, _, err := s.exchange(ctx, fmt.Appendf(nil, "%s; exec sudo -k -S -p '' /bin/sh -c %s\n", s.printMark("0"), Quote(root))); err != nil {
		return err
	}
	_, _, err = s.exchange(ctx, fmt.Appendf(nil, "%s\n%s\n", password, s.mark))
	return err
}

func (d *Dialer) askUntilAccepted(ctx context.Context, s *Shell, t Target) ([]byte, error) {
	if d.Password == nil {
		return nil, fmt.Errorf("sudo doesn't admit %s without a password, and there is no terminal to ask for one; use a terminal, or log in as root", s.User)
	}
	const triesMax = 3
	for try := 1; ; try++ {
		password, err := d.Password(ctx, fmt.Sprintf("[sudo] password for %s on %s: ", s.User, t.Host))
		if err != nil {
			return nil, err
		}
		_, err = s.Run(ctx, "sudo -k -S -p '' /bin/sh -c :", fmt.Appendf(nil, "%s\n", password))
		if _, refused := errors.AsType[*ScriptError](err); !refused {
			return password, err
		}
		if mistyped := strings.Contains(err.Error(), "try again"); !mistyped || try == triesMax {
			return nil, fmt.Errorf("become root: %w; log in as root, or as a user who may use sudo", err)
		}
	}
}
