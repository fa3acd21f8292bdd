#!/bin/bash
set -e
if [[ $1 = apache2* && ! -e wp-config.php ]]; then
	cp -a /usr/src/wordpress/. .
	cat >wp-config.php <<-'END'
		<?php
		foreach (['DB_HOST', 'DB_NAME', 'DB_USER', 'DB_PASSWORD'] as $name) {
		    define($name, getenv("WORDPRESS_$name"));
		}
		define('WP_CONTENT_DIR', __DIR__ . '/wp-content');
		define('WP_HTTP_BLOCK_EXTERNAL', true); // a stand-in looks for no updates
		$table_prefix = 'wp_';
		if (($_SERVER['HTTP_X_FORWARDED_PROTO'] ?? '') === 'https') {
		    $_SERVER['HTTPS'] = 'on';
		}
		eval(getenv('WORDPRESS_CONFIG_EXTRA'));
		require_once __DIR__ . '/wp-settings.php';
	END
fi
exec "$@"
