package confirmrelay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/coreos/go-systemd/v22/activation"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

// Service declares clusterd-confirm.service. Every machine has its socket, so that none lacks it
// when it becomes an ingress machine. Only root and the proxy can reach the socket's directory.
func Service() service.Service {
	return service.Relay{
		Name:         "clusterd-confirm",
		Description:  "Confirmations of writes for the ingress",
		Listen:       filepath.Join(ingress.RelayDir, ingress.ConfirmSocket),
		SocketLines:  service.ProxySocket,
		ServiceLines: "LimitNOFILE=65536\n",
		Run:          Run,
	}.Service()
}

// Run is the service's process.
func Run(ctx context.Context, _ io.Writer) error {
	sockets, err := activation.Listeners()
	if err != nil || len(sockets) != 1 {
		return errors.Join(errors.New("run clusterd-confirm: systemd passed no socket; start clusterd-confirm.socket instead"), err)
	}
	relay := New(host.TLSPeers(registry.CopiesPort), pki.Dir{Path: ingress.PKILink})
	server := &http.Server{Handler: relay, ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { server.Close() })() // the proxy asks again
	if err := server.Serve(sockets[0]); ctx.Err() == nil {
		return fmt.Errorf("run clusterd-confirm: %w", err)
	}
	return nil
}

// LinkPKI tells the service where the machine's certificate is, which only clusterd's settings say.
func LinkPKI(link string, own pki.Dir) error {
	target, err := filepath.Abs(own.Path)
	if err != nil {
		return err
	}
	if present, _ := os.Readlink(link); present == target {
		return nil
	}
	if err := os.RemoveAll(link); err != nil {
		return err
	}
	return os.Symlink(target, link)
}
