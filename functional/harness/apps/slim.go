package apps

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// unused matches files that Debian's packages bring along, and that no application here opens.
// They are half of most images, and pulls are the largest cost of a test.
var unused = regexp.MustCompile(`^\./(` + strings.Join([]string{
	`var/lib/dpkg/`,
	`usr/share/(perl5?|javascript|nodejs|icons|mime|X11|i18n|maven-repo|ca-certificates|zoneinfo/(right|posix|A))`,
	`usr/lib/[^/]+/(perl|gconv/|dri/|libLLVM|libz3|libgtk|libperl|libapt)`,
	`usr/lib/python3/dist-packages/(eventlet|gevent|zope|setuptools/)`,
	`usr/lib/git-core/(git-(remote-|http-|imap-|daemon|shell|sh-i18n-)|scalar)`,
	`usr/bin/(perl|promtool|aria_|myisam|innochecksum|perror|replace|resolve_stack)`,
	`usr/bin/mariadb-(binlog|check|conv|dump|import|plugin|show|slap|tzinfo|upgrade|waitpid)`,
}, "|") + `)`)

// slimLayer reads a tar file as a layer, without the unused files. It stays uncompressed, since
// compression would take longer than the transfer inside a lab.
func slimLayer(path string) (v1.Layer, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var layer bytes.Buffer
	if err := copyUsed(tar.NewWriter(&layer), tar.NewReader(f)); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer), nil
}

func copyUsed(to *tar.Writer, from *tar.Reader) error {
	for {
		header, err := from.Next()
		if err == io.EOF {
			return to.Close()
		}
		if err != nil {
			return err
		}
		if unused.MatchString(header.Name) {
			continue
		}
		if err := to.WriteHeader(header); err != nil {
			return err
		}
		if _, err := io.Copy(to, from); err != nil {
			return err
		}
	}
}
