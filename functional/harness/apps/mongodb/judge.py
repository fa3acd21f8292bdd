"""Inserts journaled documents, and has the server validate their collection."""
import pymongo


def database():
    return pymongo.MongoClient("db", journal=True, serverSelectionTimeoutMS=3000).shop


def write(key):
    database().orders.insert_one({"_id": key})


def read():
    shop = database()
    shop.validate_collection("orders")
    return [order["_id"] for order in shop.orders.find()]
