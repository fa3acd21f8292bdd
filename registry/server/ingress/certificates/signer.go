package certificates

import ()
