package api

import (
	"time"

	"golang.org/x/sys/unix"
)

const tcpTimeoutOption, tcpTimeoutUnit = unix.TCP_USER_TIMEOUT, time.Millisecond
