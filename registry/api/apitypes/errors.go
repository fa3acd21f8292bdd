package apitypes

import (
	"errors"
	"fmt"
)

// The errors of the cluster store that the API turns into a status, and the client turns back.
var (
	// ErrNotFound says that a record does not exist.
	ErrNotFound = errors.New("not in the cluster store")
	// ErrPrecondition says that a transaction's precondition did not hold; nothing was written.
	ErrPrecondition = errors.New("the cluster store changed meanwhile")
	// ErrNoAnswer says that the cluster store did not respond in time. A write may have succeeded.
	ErrNoAnswer = errors.New("the cluster store did not answer")
	// ErrRefused says that the caller's credentials don't allow the request.
	ErrRefused = errors.New("refused")
	// ErrFull says that the cluster store takes no writes because its space is used up.
	ErrFull = errors.New("the cluster store is out of space")
	// ErrInvalid says that a request can never succeed, for any caller.
	ErrInvalid = errors.New("not a valid request")
)

// The errors of a TLS handshake for which the client gives advice.
var (
	// ErrForeign says that the cluster's CA did not issue a certificate.
	ErrForeign = errors.New("the certificate doesn't belong to this cluster")
	// ErrReplaced is an [ErrForeign] whose certificate names this cluster: one side has missed a
	// rotation of the keys.
	ErrReplaced = fmt.Errorf("%w's present keys: they were replaced, or restored from an earlier backup", ErrForeign)
)
