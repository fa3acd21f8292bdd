packages gosu
useradd --system --user-group redis
