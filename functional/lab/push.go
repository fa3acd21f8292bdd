package lab

import (
	"context"
	"net"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/clusterd/clusterd/functional/lab/ociregistry"
)

// Push puts images into the lab's registry, by repository and tag:
// library/redis:7 is what machines pull as redis:7.
func (l *Lab) Push(ctx context.Context, images map[string]v1.Image) error {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return l.Dial(ctx, address) }
	return ociregistry.Push(ctx, gateway+":"+registryPort, filepath.Join(l.layer(), "etc/nsrun/registry-ca.crt"), dial, images)
}

// Busybox makes the image that the lab's registry begins with, to build others on.
func Busybox(ctx context.Context) (v1.Image, error) { return ociregistry.Image(ctx, busybox) }
