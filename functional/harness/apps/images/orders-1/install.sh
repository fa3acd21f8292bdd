packages python3-flask python3-celery python3-redis python3-psycopg2 gunicorn curl
