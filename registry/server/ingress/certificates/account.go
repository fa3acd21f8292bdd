package certificates

import (
	"bytes"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// Bounds of the files of ACME accounts. Each server and contact address has two.
const (
	accountKeyMax   = 1 << 10
	accountSizeMax  = 16 << 10
	accountFilesMax = 200
)

func (h Handlers) loadAccount(r *handler.Request, _ api.None) (*ingress.AccountFile, error) {
	reader, err := h.read(r.Context())
	if err != nil {
		return nil, err
	}
	file := &ingress.AccountFile{Key: r.URL.Query().Get("key")}
	file.Value, err = unseal(reader.view, reader.box, accountPrefix+file.Key)
	return file, err
}

func (h Handlers) storeAccount(r *handler.Request, file ingress.AccountFile) error {
	if file.Key == "" || len(file.Key) > accountKeyMax || len(file.Value) > accountSizeMax {
		return api.BadRequest("store ACME account: a key has 1 to %d bytes, and a value at most %d", accountKeyMax, accountSizeMax)
	}
	key := accountPrefix + file.Key
	return h.update(r.Context(), func(reader *Reader) ([]registry.Precondition, []registry.Op, error) {
		switch stored, err := unseal(reader.view, reader.box, key); {
		case err == nil && bytes.Equal(stored, file.Value):
			return nil, nil, nil
		case len(file.Value) == 0:
			return nil, []registry.Op{{Delete: registry.Single(key)}}, nil
		case stored == nil && count(reader.view, accountPrefix) >= accountFilesMax:
			return nil, nil, api.Conflict("store ACME account: the cluster has %d accounts already; use an ACME server and an email address that it has had before", accountFilesMax/2)
		}
		return nil, []registry.Op{sealOp(reader.box, key, file.Value)}, nil
	})
}
