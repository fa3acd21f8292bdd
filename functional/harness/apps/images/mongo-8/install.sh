packages gosu
useradd --system --user-group mongodb
install -d -o mongodb -g mongodb /data/db /data/configdb
